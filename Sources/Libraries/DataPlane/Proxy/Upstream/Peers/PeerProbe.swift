import Glibc
import Networking
import Traffic

/// Probes a node by connecting to its mesh port and half-closing. The kernel accepts connections even for a frozen process, but
/// only a running proxy closes its side.
final class PeerProbe: EventHandler {
  typealias Report = (PeerReachability.Input) -> Void

  private let loop: EventLoop
  private let socket: Socket
  private let report: Report
  private var registration: Registration?
  private var timer: TimerToken = .none
  private var isConnected: Bool = false

  private init(_ socket: consuming Socket, on loop: EventLoop, report: @escaping Report) {
    self.socket = socket
    self.loop = loop
    self.report = report
  }

  /// Reports nothing for a probe that times out.
  static func send(to address: SocketAddress, on loop: EventLoop, report: @escaping Report) {
    do throws(SystemError) {
      let probe = PeerProbe(try Socket.connect(to: address), on: loop, report: report)
      probe.registration = try loop.register(probe.socket.descriptor, probe)
      probe.timer = loop.schedule(after: ReachLimits.probeTimeout) { probe.end(with: nil) }
    } catch {
      // A lack of files or ports on this host is no evidence against the peer.
      report(ProxyError.ConnectFailure(errno: error.code).isLocal ? .traffic : .probeRefused)
    }
  }

  func ready(_ readiness: Readiness) {
    // A reset also proves that the peer is alive, because an overloaded proxy resets new connections.
    guard [0, ECONNRESET].contains(socket.pendingError) else { return end(with: .probeRefused) }
    if readiness.contains(.readable) {
      return end(with: .probeAnswered(roundTrip: Socket.liveness(of: socket.descriptor).roundTrip))
    }
    if readiness.contains(.writable), !exchange(&isConnected, with: true) { socket.shutdownWrite() }
  }

  private func end(with result: PeerReachability.Input?) {
    guard let registration = registration.take() else { return }
    loop.cancel(timer)
    loop.deregister(registration)
    if let result { report(result) } else { socket.resetOnClose() }
  }
}
