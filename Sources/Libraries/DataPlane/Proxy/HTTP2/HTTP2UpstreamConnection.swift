import HTTP2
import Networking
import Primitives
import SnapshotModel
import Traffic

/// One HTTP/2 connection to an endpoint, shared by the requests of all clients with one source identity.
///
/// Requests may be put on it while it is still being made; they begin when it is there.
final class HTTP2UpstreamConnection: EventHandler, TimerHandler {
  private enum Phase { case connecting, handshake, ready, closed }

  let worker: Worker
  let key: UpstreamKey
  let session: HTTP2Session
  private let terms: UpstreamTerms
  let isMesh: Bool
  private var phase = Phase.connecting
  private var stream: ByteStream
  private var registration: Registration?
  private var carrier: HTTP2Carrier?
  private(set) var end: HTTP2UpstreamEnd?

  /// Requests that wait for the connection to be there.
  private var waiting: [HTTP2Upstream] = []
  /// Requests that wait for the peer's settings.
  private var waitingForSettings: [HTTP2Upstream] = []
  private var hasSettings = false
  private var spare: [HTTP2Upstream] = []
  private var active = 0
  private var carried = 0
  private var isRetired = false
  /// Clients that what was just received concerns: each writes once when all of it has been taken.
  private var touched: [any UpstreamObserver] = []

  private var timer = TimerToken.none
  private(set) var timeout: Duration = .zero
  private var idleSince: Instant
  private let openedAt: Instant
  private var silence: SilenceWatch
  /// Set towards another host of this site.
  private var peer: PeerWatch?
  private var peerTimer: TimerToken = .none
  /// Established tunnels among the active streams, and when one of them last sent something.
  private var tunnels = 0
  private var tunnelWroteAt = Instant.zero
  private var isWatchedByKernel = false
  /// Until the peer is heard on this connection, new requests take another one.
  private var isUnresponsive = false

  /// Until then it counts as busy with a bulk stream, and new requests prefer another connection.
  private(set) var bulkUntil: Instant = Instant.zero
  /// Before then, no further connection is opened to relieve this one.
  var nextRelief: Instant = Instant.zero

  /// A PROXY header, which goes before all else.
  var preface: [UInt8] = []
  /// Set towards another site, with the latest news of that site.
  let route: SiteRoute?
  private var news: SitePaths.News?
  let addressText: String
  private(set) lazy var localAddressText: String = carrier?.localAddress?.description ?? ""
  var tls: TLSSession? { carrier?.tls }

  init(
    _ stream: consuming ByteStream, to address: SocketAddress, by mesh: Endpoint.MeshRoute?, key: UpstreamKey,
    terms: UpstreamTerms,
    worker: Worker
  ) {
    self.stream = stream
    self.key = key
    self.terms = terms
    self.worker = worker
    let route = mesh?.site
    self.route = route
    if let mesh, route == nil { peer = PeerWatch(mesh, at: address, on: worker) }
    news = route.flatMap { worker.state.foreign?.news(of: $0) }
    addressText = route.map { "\($0.node).\($0.site)" } ?? address.description
    isMesh = key.security == .mesh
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

  var isReady: Bool { phase == .ready }

  /// Another request can be put on it, now or once it is there.
  var hasRoom: Bool {
    switch phase {
    case .connecting, .handshake:
      !isUnresponsive && waiting.count < min(session.availableStreams, terms.streamsMax, terms.requestsMax)
    case .ready: !isRetired && !isUnresponsive && session.availableStreams > 0 && active < terms.streamsMax
    case .closed: false
    }
  }

  /// Some client has left it in a state that others would suffer from, so new requests take it only if no other can be opened.
  var isBurdened: Bool { session.isWindowClosed || session.isWorn }

  /// A place for one request. The observer is told by `upstreamConnected` unless it `isReady`.
  func reserve(for observer: any UpstreamObserver) -> HTTP2Upstream {
    let request = spare.popLast() ?? HTTP2Upstream(on: self)
    request.reserve(for: observer)
    active += 1
    if phase != .ready { waiting.append(request) }
    return request
  }

  func streamOpened() {
    carried += 1
    if carried >= terms.requestsMax { retire() }
    expectAnswer()
  }

  func tunnelEstablished() {
    tunnels += 1
    guard isMesh, !isWatchedByKernel, let carrier else { return }
    isWatchedByKernel = true
    TunnelLiveness.watch(carrier.descriptor)
  }

  func tunnelWrote() {
    tunnelWroteAt = worker.loop.now
    if isMesh, phase == .ready, terms.keepAlive == nil { expectAnswer() }
  }

  private var requests: [HTTP2Upstream] { session.owners.map { unsafeDowncast($0, to: HTTP2Upstream.self) } }

  /// Somebody waits for another site who could go another way.
  private var isAwaited: Bool { route != nil && !isUnresponsive && requests.contains(where: \.canBeSentAgain) }

  @inline(__always) private func expectAnswer() {
    if let delay = peer?.connection.noteCall(at: worker.loop.now) { checkPeer(after: delay) }
    if silence.needsLook(at: worker.loop.now), !isUnresponsive { look(for: .request) }
  }

  func streamReleased(_ request: HTTP2Upstream) {
    active -= 1
    if request.isEstablishedTunnel { tunnels -= 1 }
    if active == 0 { idleSince = worker.loop.now }
    if phase != .closed, spare.count < ProxyLimits.spareStreams { spare.append(request) }
  }

  func stopWaiting(_ request: HTTP2Upstream) {
    waiting.removeAll { $0 === request }
    waitingForSettings.removeAll { $0 === request }
  }

  /// False when the peer has said already what it can.
  func waitForSettings(_ request: HTTP2Upstream) -> Bool {
    guard !hasSettings else { return false }
    waitingForSettings.append(request)
    return true
  }

  func settingsArrived() {
    hasSettings = true
    for request in exchange(&waitingForSettings, with: []) { request.settingsArrived() }
  }

  /// The peer takes no more requests.
  func peerRetired() {
    leavePool()
    flush()
  }

  /// Between sites all connections share the borders' own, so a further one would gain nothing.
  func noteBulk() { if isMesh, route == nil { bulkUntil = worker.loop.now + BulkMeter.interval } }

  func flush() { lend(&carrier) { $0?.flush() } }

  /// The client is to write what it has been given, once everything that came is taken.
  func touch(_ observer: any UpstreamObserver) {
    if touched.last !== observer { touched.append(observer) }
  }

  private func flushTouched() {
    guard !touched.isEmpty else { return }
    var observers = exchange(&touched, with: [])
    for index in observers.indices { observers.lend(at: index) { $0.flushClient() } }
    observers.removeAll(keepingCapacity: true)
    if touched.isEmpty { touched = observers }
  }

  /// Takes no more requests, and ends with the last of those it has.
  func retire() {
    guard !isRetired else { return }
    leavePool()
    if phase == .ready { session.shutDown() }
    flush()
  }

  private func leavePool() {
    isRetired = true
    if phase != .closed { worker.http2Upstreams.retire(self) }
  }

  /// New calls take the ways that there are now. If this one's is silent, the requests that can be sent again follow them.
  func follow(_ latest: SitePaths.News?) {
    guard latest != news else { return }
    if latest?.ways != news?.ways { retire() }
    news = latest
    look(for: .news)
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
    case .ready, .closed: break
    }
  }

  private func continueHandshake() {
    switch stream.handshake() {
    case .wouldBlock: return
    // Without a way through the borders, the socket ends before the server has shown a certificate.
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
    if timer != .none { worker.loop.cancel(timer) }
    timer = .none
    if let registration { worker.loop.deregister(registration) }
    registration = nil
    session.events = self
    let carrier = HTTP2Carrier(stream.handOver(), session, for: self, isMesh: isMesh, worker: worker)
    do throws(SystemError) {
      try carrier.open()
    } catch {
      return failed(.connect(.unreachable))
    }
    self.carrier = carrier
    phase = .ready
    hear()
    look(for: .timer)
    for request in exchange(&waiting, with: []) { request.observer?.upstreamConnected(request) }
    if route != nil { ForeignAdmission.recheck(self, in: worker.state) }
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
    case .connecting, .handshake: return failed(.connect(.timedOut))
    case .closed: return
    case .ready: break
    }
    // This node may have been the one that stood still.
    if silence.missed(at: now) != nil { carrier?.ready(.readable) }
    if phase == .ready, let ping = silence.missed(at: now) { missed(ping) }
    guard phase == .ready else { return }
    if now >= retiresAt { retire() }
    look(for: .timer)
  }

  private var retiresAt: Instant {
    guard !isRetired else { return .distantFuture }
    let idleEnd = active == 0 ? idleSince + terms.idleTimeout : .distantFuture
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
  }

  /// Lines to another site pause for long, so all that cannot be sent again stays. The borders end it if the line stays silent.
  private func missed(_ ping: SilenceWatch.Ping) {
    guard !ping.isKeepAlive else { return giveUp(isSilent: true) }
    isUnresponsive = true
    silence.forgetPing()
    abandon(where: \.canBeSentAgain)
  }

  // MARK: The peer's state

  /// Takes the state of the peer from a new snapshot.
  func followPeer() {
    guard phase != .closed, peer?.follow(worker.state) == true else { return }
    if peer?.reach == .reached {
      // TCP may back off for seconds yet, and a host that has restarted answers the PING with a reset.
      let isStalled = peer?.isDoubting == true && worker.loop.now - silence.heardAt >= ReachLimits.outageMin
      isUnresponsive = true
      peer?.connection.ask(at: worker.loop.now)
      if isReady { ping() }
      if isStalled {
        abandon(blaming: false) { (!isReady || $0.isUnheard(since: silence.heardAt)) && $0.wouldRetry(after: silentEnd) }
      }
    }
    checkPeer()
  }

  private func checkPeer(after delay: Duration?) {
    worker.loop.cancel(peerTimer)
    peerTimer = delay.map { worker.loop.schedule(after: $0, self) } ?? .none
  }

  private func checkPeer() {
    guard phase != .closed, let reach = peer?.reach else { return }
    // An idle tunnel that has to stay gets no PING, which TCP would retransmit ever more slowly.
    let isAwaited =
      !isReady || active > tunnels || tunnels > 0 && tunnelWroteAt >= silence.heardAt
      || reach == .lost && requests.contains(where: \.hasOtherEndpoint)
    let descriptor = carrier?.descriptor ?? stream.descriptor
    guard let verdict = peer?.check(descriptor, heardAt: silence.heardAt, isAwaited: isAwaited, on: worker) else { return }
    checkPeer(after: verdict.again)
    if verdict.sendsPing { ping() }
    guard verdict.reach != .reached else { return }
    // An operator's `http2KeepAlive` decides by itself when the connection has failed.
    if verdict.reach == .lost, isReady ? terms.keepAlive == nil : reach == .lost {
      isUnresponsive = true
      return isReady ? abandon { !$0.isEstablishedTunnel || $0.hasOtherEndpoint } : failed(.connect(.timedOut))
    }
    let mayReconnect = reach == .reached && isReady
    if mayReconnect { isUnresponsive = true }
    abandon(blaming: reach == .reached) { (mayReconnect || $0.hasOtherEndpoint) && $0.wouldRetry(after: silentEnd) }
  }

  private var silentEnd: HTTP2UpstreamEnd { HTTP2UpstreamEnd(reason: .reset, lastReceived: silence.heardAt, isSilent: true) }

  /// Fails the chosen requests. A connection that has no others ends.
  ///
  /// - Parameter blaming: the endpoint is to rest, since the state of its node does not keep calls away.
  private func abandon(blaming: Bool = true, where isChosen: (HTTP2Upstream) -> Bool) {
    let chosen = (requests + waiting + waitingForSettings).filter(isChosen)
    if chosen.count == active, isReady, blaming || active > 0 { return giveUp(isSilent: blaming) }
    var end = silentEnd
    end.isSilent = blaming
    for request in chosen { request.abandon(end) }
    flushTouched()
    flush()
  }

  // MARK: The end

  /// The connection did not come about, or broke: all requests on it fail.
  private func failed(_ reason: UpstreamFailure.Reason) {
    guard phase != .closed else { return }
    if phase == .connecting { peer?.doubt(roundTrip: .zero, on: worker) }
    close(reason, isSilent: false)
  }

  /// The requests fail or go elsewhere, so they must not reach the peer when it returns.
  private func giveUp(isSilent: Bool) {
    carrier?.reset()
    close(.reset, isSilent: isSilent)
  }

  private func close(_ reason: UpstreamFailure.Reason, isSilent: Bool) {
    phase = .closed
    worker.http2Upstreams.remove(self)
    checkPeer(after: nil)
    if timer != .none { worker.loop.cancel(timer) }
    timer = .none
    if let registration { worker.loop.deregister(registration) }
    registration = nil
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
