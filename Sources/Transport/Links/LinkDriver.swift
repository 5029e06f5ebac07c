import Glibc
import Networking
import Primitives
import Synchronization

/// The state of a network's links, confined to its loop.
final class LinkDriver: LinkOwner {
  let loop: EventLoop
  let readBuffer = UnsafeMutableRawBufferPointer.allocate(byteCount: 65_536, alignment: 16)
  let local: LocalNode
  private let versions: ProtocolRange
  let wallSeconds: @Sendable () -> Int64
  var security: LinkSecurity
  let shared: SharedLinks
  let events: @Sendable (LinkEvent) -> Void
  /// Tells this node's cluster from others of the same name, once it is known.
  var clusterID: ClusterID?
  var memberKeys: MemberKeys?
  /// The refusal sent to every peer once this node has given up its name.
  private var withdrawal: LinkDenial?
  /// True once this node is a member. Its join token is then neither presented nor used to trust peers.
  var isTokenRetired = false
  /// How long an unused link stays open; nil if this node keeps all its links.
  var unusedTime: Duration?
  var gracePeriod: @Sendable () -> Duration = { .zero }

  private var listeners: [Acceptor] = []
  var peers: [NodeName: PeerLinks] = [:]
  /// Connections whose handshake is not finished, by identity.
  var handshaking: [ObjectIdentifier: Link] = [:]
  var limiter = ProofLimiter()
  var random = SeededGenerator(seed: secureRandom(count: 8).reduce(0) { $0 << 8 | UInt64($1) })
  private var previousTick = Instant.zero
  private var isTicking = false
  var isClosing = false
  private var closed: (() -> Void)?

  /// The state of one peer.
  struct PeerLinks {
    var isWanted = false
    var link: Link?
    /// Replaced links, which close once their in-flight calls complete.
    var retired: [Link] = []
    var dial: Link?
    var redial = TimerToken.none
    var redialAt: Instant?
    var replacement: TimerToken = .none
    var replacementAt: Instant?
    var failures = 0
    var lastFailure = ""
    var claim = NameClaim()
    /// The peer's wall clock differed from this node's when the last link was opened.
    var clockDiffers = false
    var refusedProcess: (incarnation: UInt64, denial: LinkDenial)?

    var all: [Link] { (link.map { [$0] } ?? []) + retired }
  }

  init(
    loop: EventLoop, local: LocalNode, versions: ProtocolRange, wallSeconds: @escaping @Sendable () -> Int64,
    security: LinkSecurity, shared: SharedLinks, events: @escaping @Sendable (LinkEvent) -> Void
  ) {
    self.loop = loop
    self.local = local
    self.versions = versions
    self.wallSeconds = wallSeconds
    self.security = security
    self.shared = shared
    self.events = events
  }

  deinit { readBuffer.deallocate() }

  func with<Value>(_ node: NodeName, _ body: (inout PeerLinks) -> Value) -> Value {
    body(&peers[node, default: PeerLinks()])
  }

  // MARK: Accepting

  func accept(on box: Acceptor.Box) {
    let listener = Acceptor(box, loop: loop) { [unowned self] socket, address in accept(socket.release(), address) }
    do throws(SystemError) {
      try listener.start()
      listeners.append(listener)
    } catch {
      events(.failed(node: nil, address: local.address, text: "links are not accepted: \(error)"))
    }
  }

  private func accept(_ descriptor: Int32, _ address: SocketAddress) {
    let inbound = handshaking.values.filter { !$0.isOutbound }
    let fromSource = inbound.count { $0.address.ip == address.ip }
    guard !isClosing, inbound.count < LinkLimits.handshakesMax, fromSource < LinkLimits.handshakesPerSourceMax,
      address.ip.map({ !limiter.isShutOut($0, now: loop.now) }) ?? true
    else {
      Glibc.close(descriptor)
      return
    }
    start(
      Link(
        owner: self, descriptor: descriptor, address: address, isOutbound: false, local: handshakeLocal(), security: security))
  }

  func handshakeLocal(dialled: NodeName? = nil, isReplacement: Bool = false) -> LinkHandshake.Local {
    var handshake = LinkHandshake.Local(
      node: local, authorities: security.credentials.authorities.map(\.der), joinSecret: security.credentials.joinSecret,
      otherSecrets: security.credentials.otherSecrets, dialled: dialled, isReplacement: isReplacement, versions: versions,
      token: isTokenRetired ? nil : security.credentials.token,
      wallSeconds: clockOfNewLink(), clusterID: clusterID)
    if let judge = shared.handlers.withLock({ $0.token }) { handshake.judgeToken = judge }
    handshake.membership = memberKeys.map { ($0, security.credentials.bundle) }
    return handshake
  }

  func start(_ link: Link) {
    handshaking[ObjectIdentifier(link)] = link
    link.start()
    startTicking()
  }

  // MARK: Links

  /// Refuses an authenticated peer if this node has withdrawn, a live process has the peer's name, too many peers are known,
  /// or the cluster denies it.
  func admit(_ peer: LinkHandshake.Peer, on link: Link) -> LinkHandshake.Refusal? {
    if let withdrawal {
      return LinkHandshake.Refusal(code: withdrawal.code, node: peer.node, here: withdrawal.text, there: withdrawal.text)
    }
    if let state = peers[peer.node], let known = state.link,
      !state.claim.yields(to: peer.incarnation, isAtHoldersAddress: known.address.ip == link.address.ip),
      (known.channel?.keepalive.silence(at: loop.now) ?? .zero) < LinkLimits.aliveWindow
    {
      // Ping the name's current holder, so that if it died silently, that is known by the newcomer's next attempt.
      known.ask()
      return LinkHandshake.Refusal(
        code: .nameInUse, node: peer.node,
        here: "\(peer.node) is alive at \(known.address); two nodes cannot have one name",
        there: "\(peer.node) is alive at \(known.address); give this node another name, or stop the other one first")
    }
    guard peers[peer.node] != nil || peers.count < LinkLimits.peersMax else {
      return LinkHandshake.Refusal(
        code: .overloaded, node: peer.node, here: "\(LinkLimits.peersMax) peers are known", there: "it knows too many peers")
    }
    return denial(of: peer).map { LinkHandshake.Refusal(code: $0.code, node: peer.node, here: $0.text, there: $0.text) }
  }

  private func denial(of peer: LinkHandshake.Peer) -> LinkDenial? {
    if let refused = peers[peer.node]?.refusedProcess, refused.incarnation == peer.incarnation { return refused.denial }
    return shared.handlers.withLock { $0.admission }?(peer.node, peer.trust, peer.authorities, peer.ownsAuthority)
  }

  func judgeAgain(_ nodes: Set<NodeName>) {
    for link in nodes.flatMap({ peers[$0]?.all ?? [] }) {
      if let peer = link.peer, peer.trust == .joinSecret, let denial = denial(of: peer) { link.close(.goodbye(denial.text)) }
    }
  }

  func withdraw(_ denial: LinkDenial) {
    withdrawal = denial
    for link in peers.values.flatMap(\.all) { link.close(.goodbye(denial.text)) }
  }

  /// Takes a link whose handshake has succeeded. If the peer has a link already, `LinkPreference` decides which one stays.
  func established(_ link: Link, _ peer: LinkHandshake.Peer) {
    let node = peer.node
    handshaking[ObjectIdentifier(link)] = nil
    if peer.awaitsAdmission { link.held = [] }
    if peers[node]?.dial === link { with(node) { $0.dial = nil } }
    with(node) { peerLinks in
      loop.cancel(peerLinks.redial)
      peerLinks.redialAt = nil
      peerLinks.failures = 0
      peerLinks.lastFailure = ""
      peerLinks.claim.grant(to: peer.incarnation)
    }
    if peer.trust == .joinSecret {
      for authority in peer.authorities {
        events(.introduced(node, incarnation: peer.incarnation, authority: authority))
      }
    }
    announceJoin(of: peer, on: link)
    guard let existing = peers[node]?.link, let known = existing.peer else {
      adopt(link, peer, isFirst: true)
      return
    }
    let choice = LinkPreference.choose(
      existing: candidate(existing, known), new: candidate(link, peer), local: local.name, peer: node)
    switch choice {
    case .replace:
      adopt(link, peer, isFirst: false)
      retire(existing)
    case .drop:
      existing.finish(.goodbye("\(node) has restarted"))
      // Closing the old link cancelled the join. Announce it again, or the new link's frames would be held for ever.
      if peer.awaitsAdmission { announceJoin(of: peer, on: link) }
      adopt(link, peer, isFirst: true)
    case .keep:
      link.outbox = shared.makeOutbox(node, isCurrent: false, wake: wakeHandler)
      retire(link)
    }
  }

  private func announceJoin(of peer: LinkHandshake.Peer, on link: Link) {
    guard case .token(let token) = peer.trust, let authority = peer.authorities.first else { return }
    events(.joining(peer.node, token: token, authority: authority, address: link.address))
  }

  private func candidate(_ link: Link, _ peer: LinkHandshake.Peer) -> LinkPreference.Candidate {
    LinkPreference.Candidate(
      dialler: link.isOutbound ? local.name : peer.node, incarnation: peer.incarnation,
      isReplacement: link.isReplacement || peer.isReplacement, establishedAt: link.establishedAt)
  }

  private var wakeHandler: @Sendable (Outbox) -> Void {
    let driver = LoopBound(self, on: loop)
    return { outbox in driver.loop.post { driver.value.wake(outbox) } }
  }

  /// Makes the link the one that carries new frames.
  private func adopt(_ link: Link, _ peer: LinkHandshake.Peer, isFirst: Bool) {
    let node = peer.node
    compareClocks(node, lead: peer.clockLead(afterHandshakeOf: EventLoop.monotonicNow() - link.beganAt))
    let outbox =
      isFirst ? shared.waitingOrNewOutbox(node, wake: wakeHandler) : shared.makeOutbox(node, isCurrent: true, wake: wakeHandler)
    link.outbox = outbox
    outbox.attach(link.channel)
    let dial = with(node) { peerLinks in
      peerLinks.link = link
      return peerLinks.dial
    }
    // Drop this node's own dial if the peer has not seen it yet, since the link dialled by the lower name wins.
    if let dial, dial !== link, dial.isEarly, node < local.name { dial.finish(.goodbye("the peer was faster")) }
    if isFirst { events(.up(node, incarnation: peer.incarnation, trust: peer.trust, address: link.address)) }
    link.flush()
  }

  /// Retires the link: it takes no new calls, and stays open for those in flight.
  func retire(_ link: Link) {
    guard let node = link.peer?.node, !link.isRetired else { return }
    link.isRetired = true
    with(node) { $0.retired.append(link) }
    link.outbox?.retire()
    link.flush()
    loop.schedule(after: LinkLimits.retirementTimeout) { [weak link] in link?.finish(.goodbye("replaced")) }
    endIfDone(link)
  }

  private func endIfDone(_ link: Link) {
    guard link.isRetired, link.isRetiredByPeer, link.outbox?.isIdle ?? true else { return }
    link.close(.goodbye("replaced"))
  }

  func wake(_ outbox: Outbox) {
    guard let peer = peers[outbox.node] else { return }
    let link = peer.link?.outbox === outbox ? peer.link : peer.retired.first { $0.outbox === outbox }
    guard let link else { return }
    link.flush()
    endIfDone(link)
  }

  func received(_ frame: Frame, on link: Link) {
    guard let node = link.peer?.node, let outbox = link.outbox else { return }
    switch frame.kind {
    case .ping:
      link.write(Frame(kind: .pong, lane: .urgent, id: frame.id))
    case .pong:
      if link.answered(frame.id) { break }
      let sample = loop.now - Instant(nanoseconds: frame.id)
      // Ignore an impossible round-trip time, which means that the peer sent a wrong ping id.
      guard sample >= .zero, sample < LinkLimits.silenceTimeout * 2 else { return }
      link.roundTrip = link.roundTrip.map { $0 * 7 / 8 + sample / 8 } ?? sample
    case .goodbye:
      receivedGoodbye(frame, on: link, node)
    case .unused: receivedUnused(frame, on: link, node)
    case .hello, .welcome, .reject:
      link.finish(.failed("\(node) sent \(frame.kind.words) on an established link"))
    default:
      link.usedAt = loop.now
      // The frames of a peer that the log has not admitted yet are kept for `release`, or dropped beyond the limits.
      if let count = link.held?.count {
        if count < LinkLimits.heldFramesMax, frame.body.count <= LinkLimits.fragmentBytesMax { link.held?.append(frame) }
        return
      }
      guard let handler = shared.handlers.withLock({ $0.frames[frame.kind] }) else { return }
      handler(LinkPeer(node: node, link: outbox.id, trust: link.peer?.trust, host: link.address.ip), frame)
    }
    endIfDone(link)
  }

  func release(_ node: NodeName, authority: [UInt8]) {
    for link in (peers[node]?.retired ?? []) + [peers[node]?.link].compactMap({ $0 }) {
      guard let frames = link.held, link.peer?.authorities.first == authority else { continue }
      link.held = nil
      for frame in frames where link.isEstablished { received(frame, on: link) }
    }
  }

  private func receivedGoodbye(_ frame: Frame, on link: Link, _ node: NodeName) {
    guard let notice = try? LinkNotice(parsing: frame.body) else {
      return link.finish(.failed("\(node) sent a goodbye that cannot be read"))
    }
    if notice.code == LinkNotice.replaced {
      link.isRetiredByPeer = true
      return
    }
    if peers[node]?.link === link { events(.leaving(node, reason: notice.text)) }
    link.close(.goodbye("\(node) closed it: \(notice.text)"))
  }

  // MARK: Keeping alive

  private func startTicking() {
    guard !isTicking else { return }
    isTicking = true
    previousTick = loop.now
    loop.schedule(after: LinkLimits.keepaliveInterval) { [weak self] in self?.tick() }
  }

  private func tick() {
    isTicking = false
    // A stalled loop reads nothing, so only the silence up to the previous tick counts against the peers then. Skipping the
    // verdict would keep a dead link open on a node that stalls before every tick.
    let stalled = loop.now - previousTick > LinkLimits.keepaliveInterval * 2
    let judgedAt: Instant = stalled ? previousTick : loop.now
    let unixSeconds = Int64(time(nil)) - (loop.now - judgedAt).components.seconds
    let allowed: Duration = gracePeriod()
    replaceLinksOfEarlierClock()
    for (node, peer) in peers where peer.link != nil || !peer.retired.isEmpty {
      if let link = peer.link, link.isEstablished { offerToClose(link, with: node) }
      for link in peer.all where link.isEstablished {
        if let end = complaint(about: link, at: judgedAt, unixSeconds, allowed) {
          link.finish(end)
        } else if link.channel?.keepalive.isDue(at: loop.now, isDialler: link.isOutbound, gracePeriod: allowed) == true {
          link.ask()
        }
      }
    }
    if !peers.values.allSatisfy({ $0.link == nil && $0.retired.isEmpty && $0.dial == nil }) { startTicking() }
  }

  private func complaint(about link: Link, at moment: Instant, _ unixSeconds: Int64, _ gracePeriod: Duration) -> Link.End? {
    if unixSeconds > link.peerExpiry { return .failed("its certificate expired and was not renewed on this link") }
    return link.channel?.keepalive.complaint(at: moment, gracePeriod: gracePeriod)
  }

  // MARK: Credentials, end, numbers

  func update(_ new: LinkSecurity) {
    let former: Certificate? = security.credentials.identity.chain.first
    security = new
    guard new.credentials.identity.chain.first != former else { return }
    // Peers close a link when the certificate used in its handshake expires.
    let left: Duration = .seconds(max(0, (former?.notAfter ?? 0) - wallSeconds()))
    // Only a large cluster closes unused links. It spreads the replacements out, if the old certificate lasts long enough.
    let spreadsRenewals: Bool = unusedTime != nil && left / 4 > LinkLimits.replacementSpread
    guard spreadsRenewals else { return replaceLinks { _, _ in true } }
    for node in peers.keys.sorted() where shared.address(node) != nil && peers[node]?.link != nil {
      scheduleRenewal(node, within: min(LinkLimits.renewalSpread, left / 4))
    }
  }

  func replaceLinks(where isWanted: (PeerLinks, Link) -> Bool) {
    let wanted = peers.filter { node, peer in peer.link.map { isWanted(peer, $0) } == true && shared.address(node) != nil }
    let nodes: [NodeName] = wanted.keys.sorted()
    let spread: Duration = LinkLimits.replacementSpread * max(1, nodes.count / LinkLimits.replacementsPerSpread)
    for node in nodes { scheduleReplacement(node, within: .zero...spread) }
  }

  func belong(to cluster: ClusterID) {
    guard clusterID != cluster else { return }
    clusterID = cluster
    // Replace links whose peer did not know the cluster id yet, so that it sends the id in the new handshake.
    replaceLinks { _, link in link.peer?.clusterID == nil }
    for peer in peers.values {
      for link in peer.all where link.peer?.clusterID.map({ $0 != cluster }) == true {
        link.close(.goodbye("it belongs to another cluster of this name"))
      }
    }
  }

  func disconnect(_ node: NodeName, _ reason: String) {
    guard let peer = peers[node] else { return }
    with(node) { peer in
      peer.isWanted = false
      loop.cancel(peer.redial)
      peer.redialAt = nil
      peer.claim = NameClaim()
    }
    peer.dial?.finish(.goodbye(reason))
    for link in peer.all { link.close(.goodbye(reason)) }
  }

  func close(_ reason: String, then done: @escaping () -> Void) {
    guard !isClosing else { return done() }
    isClosing = true
    closed = done
    shared.close()
    for listener in listeners { listener.stop() }
    listeners = []
    let notice = LinkNotice(code: LinkNotice.leaving, text: reason).body
    for peer in peers.values {
      loop.cancel(peer.redial)
      peer.dial?.finish(.goodbye(reason))
      for link in peer.all {
        link.write(Frame(kind: .goodbye, lane: .urgent, body: notice))
        link.close(.goodbye(reason))
      }
    }
    for link in handshaking.values { link.finish(.goodbye(reason)) }
    for node in peers.keys { if let outbox = shared.current(node) { drop(outbox, reason) } }
    if peers.values.allSatisfy({ $0.link == nil && $0.retired.isEmpty }) { reportClosed() }
  }

  func reportClosed() {
    let done = closed
    closed = nil
    done?()
  }

  func statistics() -> [LinkStatistics] {
    var all: [LinkStatistics] = []
    for node in peers.keys.sorted() {
      guard let link = peers[node]?.link else { continue }
      all.append(
        LinkStatistics(
          node: node, address: link.address.description, outbound: link.isOutbound,
          upSeconds: (loop.now - link.establishedAt).inSeconds, roundTripMilliseconds: link.roundTrip?.inMilliseconds,
          bytesSent: link.channel?.bytesSent ?? 0, bytesReceived: link.channel?.bytesReceived ?? 0,
          framesReceived: link.framesReceived,
          queuedBytes: link.outbox?.queuedBytes ?? 0, callsInFlight: link.outbox?.callsInFlight ?? 0))
    }
    return all
  }
}
