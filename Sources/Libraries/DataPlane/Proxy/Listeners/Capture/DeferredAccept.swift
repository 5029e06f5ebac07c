import Glibc
import HTTPCodec
import Networking
import Traffic

/// A captured client whose SYN is held in the kernel while the node connects upstream, so that its `connect` has the same
/// outcome. On success the SYN proceeds to the node's listener, and this object wraps the accepted socket.
final class DeferredAccept: TCPEnd, TCPEndObserver, TimerHandler {
  private enum Phase {
    /// The kernel holds the SYN.
    case held
    /// The SYN is released, and no worker has accepted its socket yet.
    case expected
    case open
    case closed
  }

  weak var observer: (any TCPEndObserver)?
  weak var forwarding: TCPForwarding?
  private let syn: SYNQueue.SYN
  private let key: DeferredAccepts.Key
  private let worker: Worker
  private var phase = Phase.held
  private var socket: SocketEnd?
  private var timer = TimerToken.none
  private var resetsOnCrash: Bool = false
  /// Whether the rules of the client's network support `SYNQueue.Verdict.direct`, and traffic can leave that network.
  private let mayGoDirect: Bool

  init(_ syn: SYNQueue.SYN, of workload: String, on port: ListeningPort, worker: Worker) {
    let network = port.network.flatMap(PrivateNetworks.at)
    mayGoDirect = !port.isInContainer || (network?.container != nil && network?.listeners != nil)
    self.syn = syn
    self.worker = worker
    key = DeferredAccepts.Key(workload: workload, source: syn.source.ip, destination: syn.destination)
  }

  var awaitsAnswer: Bool { phase == .held }

  func accept() {
    guard phase == .held else { return }
    phase = .expected
    worker.shared.deferredAccepts.expect(key, from: syn.source.port, for: self, on: worker.loop)
    timer = worker.loop.schedule(after: ProxyLimits.heldClientArrival, self)
    syn.decide(.accept)
  }

  /// Lets the client connect directly. It then keeps its address and socket options, and its connection survives a stop of the node.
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
    timer.cancel(on: worker.loop)
  }

  func close(abortively: Bool) {
    if phase == .held { syn.decide(refusal) }
    if phase == .expected { worker.shared.deferredAccepts.forget(key, for: self) }
    stopExpecting()
    phase = .closed
    observer = nil
    socket.take()?.close(abortively: abortively)
  }

  private var refusal: SYNQueue.Verdict {
    switch forwarding?.lastFailure {
    // On a timeout, drop the SYN: a client with a longer timeout will retransmit it.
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
