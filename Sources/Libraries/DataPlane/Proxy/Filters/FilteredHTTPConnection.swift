import Glibc
import Networking
import Primitives
import SnapshotModel
import Telemetry
import Traffic

/// A client's connection that passes network filters before it is read as HTTP. The filtered bytes reach the HTTP server through a
/// socket pair, so that the server needs to know nothing of the filters.
final class FilteredHTTPConnection: ClientConnection, FilteredConnection, TCPEndObserver, TCPRelayObserver, TimerHandler {
  private static let tunnelPrefix = Array("CONNECT ".utf8)

  let caller: DownstreamConnectionInfo
  private let worker: Worker
  private let client: SocketEnd
  private var selected: SelectedFilters
  /// The bytes that were read from the client before the relay started.
  private var firstBytes: [UInt8]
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
    firstBytes = received
    lastMoved = worker.loop.now
  }

  func open() {
    worker.add(self)
    do throws(SystemError) { try client.open() } catch { return close() }
    // Only a client that uses this port as its HTTP proxy may ask for a tunnel. A captured client already has a destination.
    guard caller.port.lendsIdentity, caller.destination == nil else { return startRelay() }
    client.observer = self
    restartTimer(after: worker.state.options.headerTimeout)
    endReady(client)
  }

  /// Reads enough bytes to tell whether the client begins with CONNECT. Such a connection goes to the HTTP server unfiltered, because
  /// its tunnel will pass the filters of its destination. Any other connection is relayed through the filters.
  func endReady(_ end: any TCPEnd) {
    while firstBytes.count < Self.tunnelPrefix.count, Self.tunnelPrefix.starts(with: firstBytes) {
      let room = UnsafeMutableRawBufferPointer(rebasing: worker.buffers.relayScratch[..<Self.tunnelPrefix.count])
      switch client.read(into: room) {
      case .bytes(let count): firstBytes += room[..<count]
      case .wouldBlock: return
      case .endOfStream, .failed: return close()
      }
    }
    guard firstBytes.starts(with: Self.tunnelPrefix) else { return startRelay() }
    let stream = client.handOver()
    finish()
    worker.serveHTTP(stream, from: caller, received: firstBytes, isFiltered: true)
  }

  private func startRelay() {
    guard let pair = try? Socket.pair() else { return close() }
    let relayEnd = SocketEnd(ByteStream(Socket(adopting: pair.0)), address: caller.address, loop: worker.loop)
    let serverSocket = Socket(adopting: pair.1)
    server = relayEnd
    do throws(SystemError) { try relayEnd.open() } catch { return close() }
    let filters = ConnectionFilters(
      selected.start(through: .admitted, on: worker), of: self, on: worker.loop,
      client: (client, exchange(&firstBytes, with: [])),
      server: (relayEnd, []))
    filters.client.whenWritingEnds = { [weak self] in self?.answered() }
    let relay = TCPRelay(client: filters.client, server: filters.server, worker: worker, observer: self)
    self.relay = relay
    restartTimer(after: worker.state.options.stalledTimeout)
    worker.serveHTTP(ByteStream(serverSocket), from: caller, isFiltered: true)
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

  /// Whether the HTTP server has closed its socket. The server enforces the timeouts, so the connection must then close too.
  private var isServerGone: Bool {
    guard let descriptor = server?.plainDescriptor else { return false }
    // With no events requested, `poll` reports only a hang-up or an error.
    var request = pollfd(fd: descriptor, events: 0, revents: 0)
    return poll(&request, 1, 0) == 1
  }

  private func answered() {
    isAnswered = true
    restartTimer(after: ProxyLimits.drainIdle)
  }

  private func restartTimer(after time: Duration) {
    worker.loop.cancel(timer)
    timer = worker.loop.schedule(after: time, self)
  }

  func timerFired(_ token: TimerToken) {
    guard token == timer else { return }
    timer = .none
    // Without a relay, the client has not sent its first bytes in time.
    guard let relay else { return close() }
    let timeout = isAnswered ? ProxyLimits.drainIdle : worker.state.options.stalledTimeout
    guard isServerGone else { return restartTimer(after: timeout) }
    // The server has closed, but the client may still be reading the rest of its output.
    let isStillDelivering: Bool = !isAnswered && worker.loop.now - lastMoved < timeout
    if isStillDelivering { return restartTimer(after: timeout) }
    relay.stop(abortively: !isAnswered)
    finish()
  }

  /// While the HTTP server has its end of the socket pair, it reports the connection, and ending that ends this.
  func report(to census: inout Census) {
    if relay == nil || isServerGone { census.addSilent(caller, on: client.plainDescriptor, since: lastMoved, end: close) }
  }

  func process() {}
  func adopt(_ state: ServingState) {}
  func drain() { if relay == nil { restartTimer(after: ProxyLimits.drainIdle) } }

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
