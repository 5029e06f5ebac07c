import Glibc
import HTTPCodec
import Networking
import Traffic

/// A captured client whose SYN waits in the kernel while its server is called, so that its `connect` ends as the node's does. Once
/// the server has answered, the SYN goes on to the node's listener, and this end stands for the accepted socket.
final class HeldEnd: TCPEnd, TCPEndObserver, TimerHandler {
  private enum Phase { case held, expected, open, closed }

  weak var observer: (any TCPEndObserver)?
  weak var forwarding: TCPForwarding?
  private let syn: SYNQueue.SYN
  private let key: HeldConnections.Key
  private let worker: Worker
  private var phase = Phase.held
  private var socket: SocketEnd?
  private var timer = TimerToken.none
  private var resetsOnCrash: Bool = false
  /// The rules of its network know `SYNQueue.Verdict.direct`, and lead out of it.
  private let mayGoDirect: Bool

  init(_ syn: SYNQueue.SYN, of workload: String, on port: ListeningPort, worker: Worker) {
    let network = port.network.flatMap(PrivateNetworks.at)
    mayGoDirect = !port.isInContainer || network?.container != nil && network?.listeners != nil
    self.syn = syn
    self.worker = worker
    key = HeldConnections.Key(workload: workload, source: syn.source.ip, destination: syn.destination)
  }

  var awaitsAnswer: Bool { phase == .held }

  func accept() {
    guard phase == .held else { return }
    phase = .expected
    worker.held.expect(key, from: syn.source.port, for: self, on: worker.loop)
    timer = worker.loop.schedule(after: ProxyLimits.heldClientArrival, self)
    syn.decide(.accept)
  }

  /// Lets the client connect by itself, so that it keeps its address, its socket options and its connection when the node stops.
  func letPass() -> Bool {
    guard phase == .held, mayGoDirect else { return false }
    phase = .closed
    syn.decide(.direct)
    return true
  }

  /// Takes the socket that a worker has accepted.
  func join(_ accepted: consuming Socket) {
    guard phase == .expected else { return accepted.resetOnClose() }
    stopExpecting()
    let socket = SocketEnd(ByteStream(accepted), address: syn.source, loop: worker.loop)
    self.socket = socket
    socket.observer = self
    if resetsOnCrash { socket.resetOnCrash() }
    phase = .open
    do throws(SystemError) { try socket.open() } catch { return lose() }
    observer?.endReady(self)
  }

  func timerFired(_ token: TimerToken) {
    timer = .none
    lose()
  }

  private func lose() {
    let observer = observer
    close(abortively: true)
    observer?.endReady(self)
  }

  private func stopExpecting() {
    if timer != .none { worker.loop.cancel(timer) }
    timer = .none
  }

  func close(abortively: Bool) {
    if phase == .held { syn.decide(refusal) }
    if phase == .expected { worker.held.forget(key, for: self) }
    stopExpecting()
    phase = .closed
    observer = nil
    socket.take()?.close(abortively: abortively)
  }

  private var refusal: SYNQueue.Verdict {
    switch forwarding?.lastFailure {
    // A client that waits longer than the node retransmits its SYN.
    case .timedOut: .drop
    case .unreachable: .unreachable
    default: .reset
    }
  }

  // MARK: The socket

  private var withoutSocket: IOResult { phase == .closed ? .failed(ECONNRESET) : .wouldBlock }

  func endReady(_ end: any TCPEnd) { observer?.endReady(self) }
  func read(into buffer: UnsafeMutableRawBufferPointer) -> IOResult { socket?.read(into: buffer) ?? withoutSocket }
  func write(_ bytes: UnsafeRawBufferPointer) -> IOResult { socket?.write(bytes) ?? withoutSocket }
  func endWriting() -> Bool { socket?.endWriting() ?? (phase == .closed) }
  func peekHello() -> ClientHello.Outcome? { socket?.peekHello() ?? .notTLS }
  func refuse(_ refusal: TunnelRefusal) {}
  func flush() {}

  func resetOnCrash() {
    resetsOnCrash = true
    socket?.resetOnCrash()
  }

  func startKeepAlive() { socket?.startKeepAlive() }
  var undeliveredBytes: Int { socket?.undeliveredBytes ?? 0 }
  var isBroken: Bool { socket?.isBroken ?? (phase == .closed) }
  var hasMore: Bool { socket?.hasMore ?? false }
  var plainDescriptor: Int32? { socket?.plainDescriptor }
  var addressText: String { syn.source.description }
  var localAddressText: String { syn.destination.description }
}
