import HTTP2
import HTTPCodec
import Networking
import Primitives
import SnapshotModel
import Traffic

/// One HTTP/2 connection to an endpoint, shared by the requests of all clients with one source identity.
///
/// Requests may be assigned to it while it is connecting. They begin once it `isReady`.
final class HTTP2UpstreamConnection: EventHandler, TimerHandler, StepHandler {
  private enum Phase { case connecting, handshake, established, closed }

  let worker: Worker
  let key: UpstreamKey
  let session: HTTP2Session
  let terms: UpstreamConnectionLimits
  let isMesh: Bool
  private var phase = Phase.connecting
  private var stream: ByteStream
  private var registration: Registration?
  private var carrier: HTTP2Carrier?
  private(set) var end: HTTP2UpstreamEnd?

  /// Requests that wait for the connection to be ready.
  private var waiting: [HTTP2Upstream] = []
  /// Requests that wait for the peer's settings.
  private var waitingForSettings: [HTTP2Upstream] = []
  private var hasSettings = false
  private var spare: [HTTP2Upstream] = []
  /// The streams that are reserved or open.
  private var activeStreams = 0
  private var requestsCarried = 0
  private var isRetired = false
  /// The observers that got data from the current read. Each flushes once after the whole read is processed.
  private var touched: [any UpstreamObserver] = []

  private var timer = TimerToken.none
  private(set) var timeout: Duration = .zero
  private var idleSince: Instant
  private let openedAt: Instant
  private var silence: SilenceWatch
  /// Watches the peer's reachability. Set only for connections to another host of this site.
  private var peer: PeerWatch?
  private var peerTimer: TimerToken = .none
  /// Established tunnels among the active streams, and when one of them last sent something.
  private var tunnels = 0
  private var tunnelWroteAt = Instant.zero
  private var toldPatience = ToldPatience()
  /// Whether the peer went silent while calls were waiting, and has sent nothing since. While connecting, this is set only if the
  /// peer's whole node is silent.
  private var hasMetSilence: Bool = false
  /// New requests use another connection until the peer sends something on this one.
  private var isUnresponsive = false

  /// Until this time, the connection counts as carrying a bulk stream, and new requests prefer another one.
  private(set) var bulkUntil: Instant = Instant.zero
  /// The earliest time to open another connection that takes small requests away from this one's bulk stream.
  var nextRelief: Instant = Instant.zero

  /// A PROXY header, which goes before all else.
  var preface: [UInt8] = []
  /// For a connection to another site: its route, and the latest path status of that site.
  let route: SiteRoute?
  private var pathStatus: SitePaths.Status?
  let addressText: String
  private(set) lazy var localAddressText: String = carrier?.localAddress?.description ?? ""
  var tls: TLSSession? { carrier?.tls }

  init(
    _ stream: consuming ByteStream, to address: SocketAddress, by mesh: Endpoint.MeshRoute?, key: UpstreamKey,
    terms: UpstreamConnectionLimits,
    worker: Worker
  ) {
    self.stream = stream
    self.key = key
    self.terms = terms
    self.worker = worker
    let route = mesh?.site
    self.route = route
    if let mesh, route == nil { peer = PeerWatch(calling: mesh, at: address, on: worker) }
    pathStatus = route.flatMap { worker.state.foreign?.pathStatus(of: $0) }
    addressText = route.map { "\($0.node).\($0.site)" } ?? address.description
    isMesh = key.isMesh
    session = HTTP2Session(.client, limits: worker.http2Upstreams.limits(for: key, isToSite: route != nil))
    openedAt = worker.loop.now
    silence = SilenceWatch(isToSite: route != nil, keepAlive: terms.keepAlive, at: openedAt)
    idleSince = openedAt
  }

  /// Watches the connecting socket; waiting requests hear whether it succeeded.
  func open(within timeout: Duration) throws(ProxyError.ConnectFailure) {
    do throws(SystemError) {
      registration = try worker.loop.register(stream.descriptor, self)
    } catch {
      throw .unreachable
    }
    self.timeout = timeout
    timer = worker.loop.schedule(after: timeout, self)
    if peer != nil { checkPeer(after: ReachLimits.pingInterval.lowerBound) }
  }

  // MARK: Requests

  /// Whether requests are sent at once.
  ///
  /// A TLS 1.3 client finishes its handshake first. If a gap then holds up its last message, the server gives up, and nobody knows
  /// whether the requests behind that message have run. So a connection to another node is ready only with that node's SETTINGS.
  private(set) var isReady: Bool = false
  private var isEstablished: Bool { phase == .established }

  /// Whether the connection can take another request, now or once it is ready.
  var hasRoom: Bool {
    guard phase != .closed, !isRetired, !isUnresponsive else { return false }
    guard isReady else { return waiting.count < min(session.availableStreams, terms.streamsMax, terms.requestsMax) }
    return session.availableStreams > 0 && activeStreams < terms.streamsMax
  }

  /// Whether clients have exhausted the flow-control window or reset many streams. New requests then use this connection only as
  /// a last resort.
  var isBurdened: Bool { session.isWindowClosed || session.isWorn }

  /// Reserves a stream for one request. Unless it `isReady`, the observer later gets `upstreamConnected`.
  func reserve(for observer: any UpstreamObserver) -> HTTP2Upstream {
    let request = spare.popLast() ?? HTTP2Upstream(on: self)
    request.reserve(for: observer)
    activeStreams += 1
    if !isReady { waiting.append(request) }
    return request
  }

  func streamOpened() {
    requestsCarried += 1
    if requestsCarried >= terms.requestsMax { retire() }
    expectAnswer()
  }

  func tunnelEstablished() { tunnels += 1 }

  func tunnelWrote() {
    tunnelWroteAt = worker.loop.now
    if isMesh, isReady, terms.keepAlive == nil { expectAnswer() }
  }

  private var requests: [HTTP2Upstream] { session.owners.map { unsafeDowncast($0, to: HTTP2Upstream.self) } }

  /// Whether a request to another site is waiting here that could be sent by another path.
  private var isAwaited: Bool { route != nil && !isUnresponsive && requests.contains(where: \.canBeSentAgain) }

  @inline(__always) private func expectAnswer() {
    if let delay = peer?.connection.noteCall(at: worker.loop.now) { checkPeer(after: delay) }
    if silence.needsLook(at: worker.loop.now), !isUnresponsive { look(for: .request) }
  }

  func streamReleased(_ request: HTTP2Upstream) {
    activeStreams -= 1
    if request.isEstablishedTunnel { tunnels -= 1 }
    if activeStreams == 0 { idleSince = worker.loop.now }
    if phase != .closed, spare.count < ProxyLimits.spareStreams { spare.append(request) }
  }

  func stopWaiting(_ request: HTTP2Upstream) {
    waiting.removeAll { $0 === request }
    waitingForSettings.removeAll { $0 === request }
  }

  /// Returns false if the peer's SETTINGS have already arrived.
  func waitForSettings(_ request: HTTP2Upstream) -> Bool {
    guard !hasSettings else { return false }
    waitingForSettings.append(request)
    return true
  }

  private func settingsArrived() {
    hasSettings = true
    if isEstablished, !isReady { beginRequests() }
    for request in exchange(&waitingForSettings, with: []) { request.settingsArrived() }
  }

  /// The peer takes no more requests.
  private func peerRetired() {
    leavePool()
    flush()
  }

  /// Marks a bulk stream, except across sites: those connections share one border link, so another would not help.
  func noteBulk() { if isMesh, route == nil { bulkUntil = worker.loop.now + BulkMeter.interval } }

  func flush() { lend(&carrier) { $0?.flush() } }

  /// Schedules the observer to flush once the current read has been processed.
  func touch(_ observer: any UpstreamObserver) {
    if touched.last !== observer { touched.append(observer) }
  }

  private func flushTouched() {
    guard !touched.isEmpty else { return }
    var observers = exchange(&touched, with: [])
    for index in observers.indices { observers.lend(at: index) { $0.flushClient() } }
    observers.removeAll(keepingCapacity: true)
    // Reuse the array's storage, unless a flush has touched further observers.
    if touched.isEmpty { touched = observers }
  }

  /// Takes no more requests, and ends with the last of those it has.
  func retire() {
    guard !isRetired else { return }
    leavePool()
    if isReady { session.shutDown() }
    flush()
  }

  private func leavePool() {
    isRetired = true
    if phase != .closed { worker.http2Upstreams.retire(self) }
  }

  /// Handles changed network paths to the remote site. New requests use the new paths; if the old path is unresponsive, retryable
  /// requests move too.
  func follow(_ latest: SitePaths.Status?) {
    guard latest != pathStatus else { return }
    if latest?.ways != pathStatus?.ways { retire() }
    pathStatus = latest
    look(for: .pathChange)
  }

  // MARK: Connecting

  func ready(_ readiness: Readiness) {
    switch phase {
    case .connecting:
      guard !readiness.isDisjoint(with: [.writable, .error, .hangup]) else { return }
      if let failure = stream.finishConnect(sending: preface) { return failed(.connect(failure)) }
      phase = .handshake
      continueHandshake()
    case .handshake: continueHandshake()
    case .established, .closed: break
    }
  }

  func resumeStep() { if phase == .handshake { continueHandshake() } }

  private func continueHandshake() {
    guard !stream.isTLS || worker.loop.mayStep(self, in: key.hashValue) else { return }
    switch stream.handshake() {
    case .wouldBlock: return
    // If there is no path through the borders, the socket closes before the server presents a certificate.
    case .failed where route != nil && stream.tls?.peerChain.isEmpty == true: failed(.connect(.unreachable))
    case .failed(let reason): failed(.connect(ProxyError.ConnectFailure(reason)))
    case .done:
      guard !stream.isTLS || stream.applicationProtocol == "h2" else {
        return failed(.connect(.tls(.other, "the server does not speak HTTP/2")))
      }
      worker.counters.shookHandsUpstream(resumed: stream.isResumed)
      connected()
    }
  }

  private func connected() {
    timer.cancel(on: worker.loop)
    if let registration = registration.take() { worker.loop.deregister(registration) }
    session.events = self
    let carrier = HTTP2Carrier(stream.handOver(), session, for: self, isMesh: isMesh, worker: worker)
    do throws(SystemError) {
      try carrier.open()
    } catch {
      return failed(.connect(.unreachable))
    }
    self.carrier = carrier
    phase = .established
    hear()
    if isMesh, key.login != 0 { session.announceOneClient() }
    if isMesh { watch(carrier.descriptor) }
    look(for: .timer)
    if peer?.isOfNode != true { beginRequests() }
    if route != nil { ForeignAdmission.recheck(self, in: worker.state) }
  }

  private func beginRequests() {
    isReady = true
    for request in exchange(&waiting, with: []) { request.observer?.upstreamConnected(request) }
    // The connection may have been retired while its requests waited.
    if isRetired, hasSettings { session.shutDown() }
  }

  // MARK: Time

  private func schedule(_ delay: Duration) {
    if timer != .none { worker.loop.cancel(timer) }
    timer = worker.loop.schedule(after: delay, self)
  }

  func timerFired(_ token: TimerToken) {
    if token == peerTimer { return checkPeer() }
    guard token == timer else { return }
    timer = .none
    let now = worker.loop.now
    switch phase {
    case .connecting, .handshake: return connectTimedOut()
    case .closed: return
    case .established: break
    }
    // Read before blaming the peer for a missed PING, since this node itself may have stalled.
    if silence.missed(at: now) != nil { carrier?.ready(.readable) }
    if isEstablished, let ping = silence.missed(at: now) { missed(ping) }
    guard isEstablished else { return }
    if now >= retiresAt { retire() }
    look(for: .timer)
  }

  /// Fails the connection, or restarts its timeout if the peer's node has been silent: a network gap may use up the whole default timeout.
  /// A timeout below `ReachLimits.gapMax` is never restarted.
  private func connectTimedOut() {
    guard exchange(&hasMetSilence, with: false), timeout >= ReachLimits.gapMax else { return failed(.connect(.timedOut)) }
    schedule(timeout)
  }

  private var retiresAt: Instant {
    guard !isRetired else { return .distantFuture }
    let idleEnd = activeStreams == 0 ? idleSince + terms.idleTimeout : .distantFuture
    return min(idleEnd, terms.maxDuration.map { openedAt + $0 } ?? .distantFuture)
  }

  /// Sends a PING if one is due, and sets the timer.
  private func look(for cause: SilenceWatch.Cause) {
    let now = worker.loop.now
    let (sendsPing, again) = silence.look(at: now, for: cause, isAwaited: cause == .request || isAwaited)
    if sendsPing { ping() }
    let next = min(now + min(again ?? terms.idleTimeout, terms.idleTimeout), retiresAt)
    schedule(silence.missed(at: now) == nil ? max(next - now, ProxyLimits.idleCheckMin) : .zero)
  }

  private func ping() {
    session.ping(0)
    flush()
  }

  @inline(__always) private func hear() {
    silence.hear(at: worker.loop.now)
    peer?.hear(on: worker)
    isUnresponsive = false
    hasMetSilence = false
  }

  /// Handles an unanswered PING. A missed `http2KeepAlive` ends the connection. Otherwise requests keep waiting, because links between
  /// sites can stall for long, and the borders end the requests if the link stays silent.
  private func missed(_ ping: SilenceWatch.Ping) {
    guard !ping.isKeepAlive else { return giveUp(isSilent: true) }
    isUnresponsive = true
    silence.forgetPing()
    tellCalls(Silence(mayReconnect: true, isBetweenSites: true))
  }

  // MARK: The peer's state

  var isPeerLate: Bool { peer?.isDoubting == true }

  private func watch(_ descriptor: Int32) {
    let patience = patience
    let keepAlive = route == nil ? PeerKeepAlive(patience: patience.present, idle: terms.tcpKeepAlive?.time) : .usual
    keepAlive.apply(to: descriptor)
    tell(patience)
  }

  /// How long this connection waits for a silent peer. Tunnels that share a connection have the same endpoints, so checking one is enough.
  private var patience: Patience {
    var first: HTTP2Upstream? { waiting.first ?? session.firstOwner.map { unsafeDowncast($0, to: HTTP2Upstream.self) } }
    let hasOther = key.cargo != .requests && first?.hasOtherEndpoint == true
    return Patience(for: key.cargo, hasOtherEndpoint: hasOther, pings: terms.keepAlive, keepAlive: terms.tcpKeepAlive)
  }

  private func tell(_ patience: Patience) {
    if peer?.isOfNode == true, toldPatience.tell(patience, in: session, at: worker.loop.now) { flush() }
  }

  /// Takes the state of the peer from a new snapshot.
  func followPeer() {
    guard phase != .closed, peer?.follow(on: worker) == true else { return }
    if peer?.reach == .reached {
      // TCP retransmission may back off for several more seconds, and a restarted host answers the PING with a reset.
      isUnresponsive = true
      if isEstablished { ping() }
    }
    checkPeer()
  }

  private func checkPeer(after delay: Duration?) {
    worker.loop.cancel(peerTimer)
    peerTimer = delay.map { worker.loop.schedule(after: $0, self) } ?? .none
  }

  /// Checks whether the peer still answers. A lost connection fails its calls, and a silent one tells them, so
  /// that they may move.
  ///
  /// Two states matter: `nodeReach` is what this node knows of the peer's whole node, and `verdict.reach` is
  /// about this connection.
  private func checkPeer() {
    guard phase != .closed, let nodeReach = peer?.reach else { return }
    guard activeStreams > 0 || !isReady else { return restWatch() }
    // An established tunnel waits for the peer only if it has written since the peer was last heard.
    let isAwaited = !isReady || activeStreams > tunnels || tunnelWroteAt >= silence.heardAt
    let patience = patience
    let descriptor = carrier?.descriptor ?? stream.descriptor
    // An operator's `http2KeepAlive` decides by itself when the connection has failed.
    let limitOnceReady = terms.keepAlive == nil ? min(patience.present, toldPatience.binding) : nil
    let limit = isReady ? limitOnceReady : ReachLimits.lostAfter
    guard let verdict = peer?.check(descriptor, heardAt: silence.heardAt, isAwaited: isAwaited, on: worker, patience: { limit })
    else { return }
    checkPeer(after: verdict.again)
    if verdict.sendsPing { ping() }
    if isEstablished, nodeReach == .reached, !verdict.isLate { tell(patience) }
    guard verdict.reach != .reached else { return }
    if verdict.reach == .lost, isEstablished { return giveUp(isSilent: true) }
    if verdict.reach == .lost, nodeReach == .lost { return failed(.connect(.timedOut)) }
    let hasNodeReturned = peer?.connection.awaitsProofOfReturn == true
    // If the node answers and this connection does not, a new connection may work.
    let mayReconnect = nodeReach == .reached && (isEstablished || hasNodeReturned)
    if mayReconnect || verdict.sharesLoss { isUnresponsive = true }
    if isEstablished || nodeReach != .reached { hasMetSilence = true }
    // Only established tunnels wait for a lost node.
    if verdict.sharesLoss, terms.keepAlive == nil {
      let end = HTTP2UpstreamEnd(reason: .reset, lastReceived: silence.heardAt, isSilent: true)
      for request in requests { request.giveUpOnTunnel(end) }
    }
    tellCalls(Silence(mayReconnect: mayReconnect, isUnexplained: nodeReach == .reached && !hasNodeReturned))
  }

  /// Stops watching the peer of an idle connection. After a silence it also resets the connection, so that abandoned requests in the
  /// send queue cannot run late. A connection for tunnels is not reset, because their last bytes must still arrive.
  private func restWatch() {
    checkPeer(after: nil)
    peer?.connection.rest()
    if hasMetSilence, key.cargo == .requests { giveUp(isSilent: false) }
  }

  private var calls: [HTTP2Upstream] { requests + waiting + waitingForSettings }

  private func tellCalls(_ lateness: Silence) {
    for request in calls { request.isLate(lateness, heardAt: silence.heardAt) }
    flushTouched()
    flush()
  }

  // MARK: The end

  /// The connection did not come about, or broke: all requests on it fail.
  private func failed(_ reason: UpstreamFailure.Reason) {
    guard phase != .closed else { return }
    if phase == .connecting { peer?.doubt(roundTrip: .zero, on: worker) }
    // The peer may have given up on a handshake that a gap has held up, so the calls get a new connection.
    let isHeldUpHandshake = hasMetSilence && !isReady && reason != .connect(.timedOut)
    if isHeldUpHandshake, peer?.reach != .lost {
      isUnresponsive = true
      tellCalls(Silence(mayReconnect: true))
    }
    close(reason, isSilent: false)
  }

  /// Resets the connection, so that requests that were failed or retried cannot reach the peer if it recovers.
  private func giveUp(isSilent: Bool) {
    carrier?.reset()
    close(.reset, isSilent: isSilent)
  }

  private func close(_ reason: UpstreamFailure.Reason, isSilent: Bool) {
    phase = .closed
    isReady = false
    worker.http2Upstreams.remove(self)
    checkPeer(after: nil)
    timer.cancel(on: worker.loop)
    if let registration = registration.take() { worker.loop.deregister(registration) }
    stream.close()
    worker.connector.upstreamClosed(key, terms)
    end = HTTP2UpstreamEnd(reason: reason, lastReceived: silence.heardAt, isSilent: isSilent)
    session.connectionLost()
    let requests = waiting + waitingForSettings
    waiting = []
    waitingForSettings = []
    for request in requests { request.fail(UpstreamFailure(reason, isSent: false)) }
    flushTouched()
    spare = []
    carrier = nil
  }

  func shutDown() {
    carrier?.close()
    failed(.closed)
  }
}

extension HTTP2UpstreamConnection: HTTP2CarrierOwner {
  func carrierReceived(_ carrier: HTTP2Carrier) {
    hear()
    flushTouched()
  }

  func carrier(_ carrier: HTTP2Carrier, lost reason: HTTP2CarrierEnd) {
    switch reason {
    case .finished, .closed: failed(.closed)
    case .reset: failed(.reset)
    case .refused(let why): failed(hasSettings ? .reset : .connect(ProxyError.ConnectFailure(why)))
    }
  }

  func carrier(_ carrier: HTTP2Carrier, failed error: HTTP2Error) {
    worker.counters.http2Errors += 1
    leavePool()
  }
}

extension HTTP2UpstreamConnection: HTTP2Events {
  private func request(of stream: HTTP2Stream) -> HTTP2Upstream? {
    stream.owner.map { unsafeDowncast($0, to: HTTP2Upstream.self) }
  }

  func responseArrived(_ stream: HTTP2Stream, ends: Bool, on session: HTTP2Session) {
    request(of: stream)?.responded(stream, ends: ends)
  }

  func dataArrived(_ bytes: UnsafeBufferPointer<UInt8>, _ stream: HTTP2Stream, on session: HTTP2Session) {
    request(of: stream)?.received(bytes, of: stream)
  }

  func messageEnded(_ stream: HTTP2Stream, hasTrailers: Bool, on session: HTTP2Session) {
    request(of: stream)?.ended(stream, trailers: hasTrailers ? stream.trailers : nil)
  }

  func streamClosed(_ stream: HTTP2Stream, _ streamEnd: HTTP2StreamEnd, on session: HTTP2Session) {
    request(of: stream)?.closed(streamEnd, of: stream, connectionEnd: end)
  }

  func canWrite(_ stream: HTTP2Stream, on session: HTTP2Session) { request(of: stream)?.canWrite() }

  func goAwayReceived(lastStream: Int32, code: HTTP2Code, on session: HTTP2Session) { peerRetired() }
  func settingsReceived(on session: HTTP2Session) { settingsArrived() }
  func requestArrived(_ stream: HTTP2Stream, ends: Bool, on session: HTTP2Session) {}
  func requestRefused(_ stream: HTTP2Stream, error: MessageError, on session: HTTP2Session) {}
}
