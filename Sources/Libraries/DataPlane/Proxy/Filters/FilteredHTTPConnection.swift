import Glibc
import Networking
import Primitives
import SnapshotModel
import Telemetry
import Traffic

/// A client's connection that passes network filters before it is read as HTTP. The HTTP server gets one of a pair of sockets, so
/// that it needs to know nothing of them.
final class FilteredHTTPConnection: ClientConnection, FilteredConnection, TCPEndObserver, TCPRelayObserver, TimerHandler {
  private static let tunnelPrefix = Array("CONNECT ".utf8)

  let caller: DownstreamConnectionInfo
  private let worker: Worker
  private let client: SocketEnd
  private var selected: SelectedFilters
  private var heard: [UInt8]
  private var relay: TCPRelay?
  private var server: SocketEnd?
  private var timer = TimerToken.none
  private var lastMoved: Instant
  /// Whether all of the HTTP server's output has been sent to the client.
  private var isAnswered = false
  private var isClosed = false

  init(
    _ stream: consuming ByteStream, from caller: DownstreamConnectionInfo, received: [UInt8], _ selected: SelectedFilters,
    _ worker: Worker
  ) {
    client = SocketEnd(stream, address: caller.address, loop: worker.loop)
    self.caller = caller
    self.worker = worker
    self.selected = selected
    heard = received
    lastMoved = worker.loop.now
  }

  func open() {
    worker.add(self)
    do throws(SystemError) { try client.open() } catch { return close() }
    guard caller.port.lendsIdentity, caller.destination == nil else { return startRelay() }
    client.observer = self
    look(after: worker.state.options.headerTimeout)
    endReady(client)
  }

  /// On a proxy port, a tunnel passes the filters of its destination once it is open, and must not pass them twice.
  func endReady(_ end: any TCPEnd) {
    while heard.count < Self.tunnelPrefix.count, Self.tunnelPrefix.starts(with: heard) {
      let room = UnsafeMutableRawBufferPointer(rebasing: worker.buffers.relayScratch[..<Self.tunnelPrefix.count])
      switch client.read(into: room) {
      case .bytes(let count): heard += room[..<count]
      case .wouldBlock: return
      case .endOfStream, .failed: return close()
      }
    }
    guard heard.starts(with: Self.tunnelPrefix) else { return startRelay() }
    let stream = client.handOver()
    finish()
    worker.serveHTTP(stream, from: caller, received: heard, isFiltered: true)
  }

  private func startRelay() {
    guard let pair = try? Socket.pair() else { return close() }
    let near = SocketEnd(ByteStream(Socket(adopting: pair.0)), address: caller.address, loop: worker.loop)
    let far = Socket(adopting: pair.1)
    server = near
    do throws(SystemError) { try near.open() } catch { return close() }
    let filters = ConnectionFilters(
      selected.start(through: .admitted, on: worker), of: self, on: worker.loop, client: (client, exchange(&heard, with: [])),
      server: (near, []))
    filters.client.whenWritingEnds = { [weak self] in self?.answered() }
    let relay = TCPRelay(client: filters.client, server: filters.server, worker: worker, observer: self)
    self.relay = relay
    look(after: worker.state.options.stalledTimeout)
    worker.serveHTTP(ByteStream(far), from: caller, isFiltered: true)
    relay.start()
  }

  var attributes: any CallAttributes { CallerAttributes(caller, worker) }

  func filtersEnded(with refusal: Admission.Refusal) {
    if let reason = RefusedCall.Reason(ofAdmission: refusal.answer) {
      worker.refusals.count(reason, refusal.answer.details, from: caller, in: worker.state)
    }
    close()
  }

  func relayMoved(bytesFromServer: UInt64) { lastMoved = worker.loop.now }
  func relayEnded(_ ending: TCPRelay.Ending) { finish() }

  // MARK: The end

  // Whether the HTTP server has closed its socket. It enforces the timeouts, so the connection must then close too.
  private var isServerGone: Bool {
    guard let descriptor = server?.plainDescriptor else { return false }
    var question = pollfd(fd: descriptor, events: 0, revents: 0)
    return poll(&question, 1, 0) == 1
  }

  private func answered() {
    isAnswered = true
    look(after: ProxyLimits.drainIdle)
  }

  private func look(after time: Duration) {
    worker.loop.cancel(timer)
    timer = worker.loop.schedule(after: time, self)
  }

  func timerFired(_ token: TimerToken) {
    guard token == timer else { return }
    timer = .none
    guard let relay else { return close() }
    let timeout = isAnswered ? ProxyLimits.drainIdle : worker.state.options.stalledTimeout
    guard isServerGone, isAnswered || worker.loop.now - lastMoved >= timeout else { return look(after: timeout) }
    relay.stop(abortively: !isAnswered)
    finish()
  }

  var evictableSince: Instant? { relay == nil || isServerGone ? lastMoved : nil }
  func process() {}
  func adopt(_ state: ServingState) {}
  func drain() { if relay == nil { look(after: ProxyLimits.drainIdle) } }

  func close() {
    guard !isClosed else { return }
    relay?.stop(abortively: !isAnswered)
    client.close(abortively: false)
    server?.close(abortively: false)
    finish()
  }

  private func finish() {
    isClosed = true
    worker.loop.cancel(exchange(&timer, with: .none))
    worker.remove(self)
  }
}

extension SelectedFilters {
  /// The network filters of a connection that is about to be read as HTTP; nil where there are none.
  init?(forHTTPOf caller: DownstreamConnectionInfo, in state: ServingState) {
    let port = caller.port
    if let target = caller.ownTarget(in: state) {
      self.init(at: target, in: state, isNetwork: true)
    } else if state.snapshot.localWorkloads.indices.contains(port.localWorkload) {
      let number = caller.destination?.port ?? port.address.port ?? 0
      let listener = caller.gateway(in: state).map { state.snapshot.gateways[$0] }
      self.init(
        from: port.localWorkload, port: listener?.port ?? number, passing: listener?.gateways ?? [], in: state, isNetwork: true)
    } else {
      return nil
    }
    if entries.isEmpty { return nil }
  }
}
