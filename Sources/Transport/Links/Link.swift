import CLinux
import Glibc
import Networking
import Primitives

/// Receives a link's events, all on the event loop.
protocol LinkOwner: AnyObject {
  var loop: EventLoop { get }
  var gracePeriod: @Sendable () -> Duration { get }
  var readBuffer: UnsafeMutableRawBufferPointer { get }
  func admit(_ peer: LinkHandshake.Peer, on link: Link) -> LinkHandshake.Refusal?
  /// Gives the link its outbox.
  func established(_ link: Link, _ peer: LinkHandshake.Peer)
  func received(_ frame: Frame, on link: Link)
  /// Called once, when nothing more happens on the link.
  func ended(_ link: Link, _ end: Link.End)
}

/// One connection to a peer, from connect or accept to its end: drives TLS, the handshake, and the frames.
final class Link: EventHandler, TurnHandler {
  enum End: Hashable {
    case failed(String, LinkDownCause = .closed)
    case refusedHere(LinkHandshake.Refusal)
    case refusedByPeer(LinkRejection, String)
    /// Either side closed the link deliberately.
    case goodbye(String)
  }

  private enum Phase { case connecting, securing, greeting, established, closing, closed }

  let address: SocketAddress
  let isOutbound: Bool
  /// The node that this side meant to reach. It is nil for an accepted link, and for one to a seed.
  var dialled: NodeName? { local.dialled }
  /// Receives the outcome of the handshake with a seed.
  var seedWaiter: CheckedContinuation<NodeName, any Error>?
  let isReplacement: Bool
  private unowned let owner: any LinkOwner
  private let descriptor: Int32
  let security: LinkSecurity
  private let local: LinkHandshake.Local

  private var phase: Phase
  private var registration: Registration?
  private var timer = TimerToken.none
  /// The TLS session, until its handshake completes.
  private var session: TLSSession?
  /// The encrypted channel, once the TLS handshake has completed.
  private(set) var channel: LinkChannel?
  private var handshake: LinkHandshake?
  private var decoder = FrameDecoder()
  private var end: End?
  private var isShutDown: Bool = false
  let beganAt: Instant = EventLoop.monotonicNow()
  private var isTurnDue = false
  /// Whether output is waiting for the socket to become writable.
  private var isBlocked = false
  /// Whether a flush is needed, because the link queued a control frame or the bulk window has opened.
  private var isFlushDue = false
  /// The decoder's state at the last check.
  private var isMidMessage = false

  private(set) var peer: LinkHandshake.Peer?
  /// When the peer's certificate expires, in seconds since 1970.
  private(set) var peerExpiry = Int64.max
  /// Set if the peer's certificate was refused only because it is not valid at this node's time.
  private(set) var untimely: ClockSkewedPeer?
  private(set) var establishedAt = Instant.zero
  private(set) var framesReceived: UInt64 = 0
  var outbox: Outbox?
  var roundTrip: Duration?
  /// The frames of a peer that the log has not admitted yet; nil once it has.
  var held: [Frame]?
  /// Whether this side, and whether the peer, has announced that another link replaces this one.
  var isRetired = false
  var isRetiredByPeer = false
  /// When the last frame arrived, not counting the link's own control frames.
  var usedAt: Instant = .zero
  /// When this side last offered to close the idle link.
  var offeredAt: Instant = .zero

  /// Takes over a connected or connecting descriptor.
  init(
    owner: any LinkOwner, descriptor: Int32, address: SocketAddress, isOutbound: Bool, local: LinkHandshake.Local,
    security: LinkSecurity
  ) {
    self.owner = owner
    self.descriptor = descriptor
    self.address = address
    self.isOutbound = isOutbound
    self.local = local
    self.security = security
    isReplacement = local.isReplacement
    phase = isOutbound ? .connecting : .securing
  }

  /// The node whose Hello this side has accepted, while the handshake is not finished.
  var greeted: NodeName? { handshake?.peer?.node }
  /// The current wall time, ignoring any clock changes since this link was opened.
  var wallSeconds: UInt64? { local.wallSeconds() }
  var isEstablished: Bool { phase == .established }
  /// Whether the link is still in the TCP or TLS handshake, so it can be dropped before the peer relies on it.
  var isEarly: Bool { phase == .connecting || phase == .securing }

  func start() {
    do throws(SystemError) {
      registration = try owner.loop.register(descriptor, self)
    } catch {
      return finish(.failed(error.description))
    }
    var lowWater: Int32 = 16_384
    // Keeps bulk bytes out of the kernel, where an urgent frame could not overtake them.
    setsockopt(descriptor, Int32(IPPROTO_TCP), TCP_NOTSENT_LOWAT, &lowWater, socklen_t(MemoryLayout<Int32>.size))
    let limit = isOutbound ? LinkLimits.connectTimeout : LinkLimits.handshakeTimeout
    setTimer(limit, isOutbound ? "no answer within \(limit)" : "the handshake took longer than \(limit)")
    if phase == .securing { secure() }
  }

  /// Fails the link with `words` after the delay. If this node is overloaded then, the timer restarts, at most `repeats` times.
  private func setTimer(_ delay: Duration, _ words: String, repeats: Int = LinkLimits.handshakeExtensionsMax) {
    owner.loop.cancel(timer)
    let due: Instant = owner.loop.now + delay
    timer = owner.loop.schedule(after: delay) { [weak self] in
      guard let self else { return }
      // If this node is short of CPU, restarting the handshake would waste the work done and add more load.
      let isOverloaded: Bool =
        EventLoop.monotonicNow() - due > LinkLimits.lateTimer || owner.gracePeriod() >= LinkLimits.connectTimeout
      guard repeats > 0, isOverloaded else { return finish(.failed(words)) }
      setTimer(max(delay, owner.gracePeriod()), words, repeats: repeats - 1)
    }
  }

  // MARK: Readiness

  func ready(_ readiness: Readiness) {
    switch phase {
    case .connecting: connected()
    case .securing: continueSecuring()
    case .greeting, .established:
      if isBlocked { flush() }
      read(mayHaveEnded: !readiness.isDisjoint(with: [.peerClosed, .hangup, .error]))
    case .closing: drain()
    case .closed: return
    }
  }

  func turnEnded() {
    isTurnDue = false
    switch phase {
    case .greeting, .established:
      flush()
      read()
    case .closing: drain()
    case .connecting, .securing, .closed: return
    }
  }

  private func connected() {
    let code = abs(cl_socket_error(descriptor))
    guard code == 0 else { return finish(.failed(SystemError("connect to \(address)", code: code).description)) }
    setTimer(LinkLimits.handshakeTimeout, "the handshake took longer than \(LinkLimits.handshakeTimeout)")
    secure()
  }

  private func secure() {
    phase = .securing
    do throws(TLSError) {
      session = try TLSSession(isOutbound ? security.client : security.server, descriptor: descriptor)
    } catch {
      return finish(.failed(error.description))
    }
    continueSecuring()
  }

  private func continueSecuring() {
    guard let session else { return }
    switch session.handshake() {
    case .wantRead, .wantWrite: return
    case .failed(let error): finish(.failed(error.description))
    case .done: greet(session)
    }
  }

  // MARK: Handshake

  private func greet(_ session: TLSSession) {
    let exporter: [UInt8]
    do throws(TLSError) {
      exporter = try session.exporter(label: "EXPORTER-mesh-node-link", length: 32)
    } catch {
      return finish(.failed(error.description))
    }
    guard session.applicationProtocol == LinkSecurity.applicationProtocol else {
      return finish(.failed("\(address) does not speak the link protocol"))
    }
    let chain = session.peerChain
    peerExpiry = chain.first?.notAfter ?? .max
    let role: PeerRole = isOutbound ? .client : .server
    let peerRole: PeerRole = isOutbound ? .server : .client
    let channel = LinkHandshake.Channel(
      role: role, exporter: exporter, identity: identity(session.verification, chain, as: peerRole),
      identityUnder: { [trustDomain = local.node.trustDomain] authorities in
        Self.identity(of: chain, under: authorities, trustDomain: trustDomain, as: peerRole)
      })
    if case .failure(let reason) = channel.identity {
      untimely = ClockSkewedPeer(refusedFor: reason, chain, as: peerRole, under: security.credentials.bundle)
    }
    phase = .greeting
    self.session = nil
    self.channel = LinkChannel(session, at: owner.loop.now)
    let handshake = LinkHandshake(local, channel)
    self.handshake = handshake
    write(handshake.hello)
    flush()
    read()
  }

  private func identity(
    _ verification: PeerVerification, _ chain: [Certificate], as role: PeerRole
  ) -> Result<SPIFFEID, CertificateError> {
    switch verification {
    case .member(let identity): .success(identity)
    // A worker node's own CA is not among those that TLS trusts.
    case .unverified(.expired), .unverified(.notYetValid), .unverified(.unknownAuthority), .unverified(.noTrustedAuthorities):
      Result { () throws(CertificateError) in
        try security.credentials.bundle.verifyNode(chain: chain, at: Int64(time(nil)), as: role)
      }
    case .unverified(let reason): .failure(reason)
    case .anonymous: .failure(.noCertificate)
    case .trusted: .failure(.noIdentity)
    }
  }

  private static func identity(
    of chain: [Certificate], under authorities: [[UInt8]], trustDomain: String, as role: PeerRole
  ) -> Result<SPIFFEID, CertificateError> {
    Result { () throws(CertificateError) in
      var offered: [Certificate] = []
      for der in authorities { offered.append(try Certificate(der: der)) }
      let bundle = try TrustBundle(trustDomain: trustDomain, authorities: offered, version: 0)
      return try bundle.verify(chain: chain, at: Int64(time(nil)), as: role)
    }
  }

  private func carryOut(_ effects: [LinkHandshake.Effect]) {
    for effect in effects {
      switch effect {
      case .send(let frame): write(frame)
      case .established(let peer):
        owner.loop.cancel(timer)
        self.peer = peer
        handshake = nil
        phase = .established
        establishedAt = owner.loop.now
        owner.established(self, peer)
        seedWaiter.take()?.resume(returning: peer.node)
      case .refuse(let refusal): close(.refusedHere(refusal))
      case .refused(let code, let text): finish(.refusedByPeer(code, text))
      case .fail(let text): finish(.failed(text))
      }
    }
  }

  // MARK: Bytes

  /// Reads everything before delivering it, so that a receiver replying at once from another thread has the channel to itself.
  ///
  /// - Parameter mayHaveEnded: the end of the stream may wait behind the bytes, and no further event would tell of it.
  private func read(mayHaveEnded: Bool = true) {
    var total = 0
    var undelivered = 0
    defer { if isFlushDue { flush() } }
    while let channel, phase == .greeting || phase == .established {
      guard total < LinkLimits.readBatchBytes else {
        deliver(channel)
        return goOnNextTurn()
      }
      let (result, end) = channel.read(into: owner.readBuffer, at: owner.loop.now)
      guard case .bytes(let count) = result else {
        if undelivered > 0 { deliver(channel) }
        if let end { finish(end) }
        return
      }
      total += count
      undelivered += count
      decoder.append(UnsafeRawBufferPointer(rebasing: owner.readBuffer[..<count]))
      if !mayHaveEnded, channel.isDrained { return deliver(channel) }
      guard phase == .greeting || undelivered >= LinkLimits.deliveryBytes else { continue }
      deliver(channel)
      undelivered = 0
    }
  }

  private func goOnNextTurn() {
    guard !isTurnDue else { return }
    isTurnDue = true
    owner.loop.atEndOfTurn(self)
  }

  /// Hands each complete frame to the handshake or, once the link is established, to the owner.
  /// Afterwards it tells the keepalive whether a message is incomplete, so that a peer cannot keep one open for ever.
  private func deliver(_ channel: LinkChannel) {
    var isCompleted = false
    defer {
      if isMidMessage || decoder.isMidMessage {
        isMidMessage = decoder.isMidMessage
        channel.decoded(completed: isCompleted, isOpen: isMidMessage, at: owner.loop.now)
      }
    }
    do throws(FrameError) {
      if phase == .greeting, handshake?.isPeerKnown == false,
        channel.bytesReceived > UInt64(LinkLimits.handshakeBytesMax)
      {
        throw .handshakeTooLong
      }
      while phase == .greeting || phase == .established, let frame = try decoder.next() {
        isCompleted = true
        framesReceived &+= 1
        if phase == .established {
          outbox?.received(frame.kind)
          owner.received(frame, on: self)
        } else if let effects = untimely?.refuse(frame, wallSeconds: local.wallSeconds()) {
          carryOut(effects)
        } else if var handshake {
          let effects = handshake.receive(frame) { [unowned self] in owner.admit($0, on: self) }
          self.handshake = handshake
          carryOut(effects)
        }
      }
    } catch {
      finish(.failed("the peer broke the frame protocol: \(error)"))
    }
  }

  /// Queues one of the link's control frames ahead of everything still in the outbox.
  func write(_ frame: Frame) {
    channel?.append(frame)
    isFlushDue = true
  }

  /// Handles a pong; false if it does not answer a flow-control ping of the bulk lane.
  func answered(_ id: UInt64) -> Bool {
    guard channel?.answered(id) == true else { return false }
    isFlushDue = true
    return true
  }

  /// Pings the peer to check that it is alive.
  func ask() {
    channel?.asked(at: owner.loop.now)
    write(Frame(kind: .ping, lane: .urgent, id: owner.loop.now.nanoseconds))
    flush()
  }

  func flush() {
    guard let channel, phase == .greeting || phase == .established || phase == .closing else { return }
    isFlushDue = false
    isBlocked = false
    switch channel.flush(phase == .established ? outbox : nil, at: owner.loop.now) {
    case .done: break
    case .blocked:
      isBlocked = true
      return
    case .unfinished: return goOnNextTurn()
    case .failed(let failure): return finish(end ?? failure)
    }
    // Shut down only once, since each shutdown wakes the event loop, which would spin until the peer closes.
    guard phase == .closing, !isShutDown, channel.shutdown() else { return }
    isShutDown = true
    Glibc.shutdown(descriptor, Int32(SHUT_WR))
  }

  // MARK: The end

  /// Flushes the link's own frames, then closes. Input is drained, since unread bytes would make the kernel discard the output.
  func close(_ end: End) {
    guard phase != .closing, phase != .closed else { return }
    guard channel != nil, phase != .connecting, phase != .securing else { return finish(end) }
    self.end = end
    phase = .closing
    outbox?.attach(nil)
    owner.loop.cancel(timer)
    timer = owner.loop.schedule(after: LinkLimits.goodbyeTimeout) { [weak self] in self?.finish(end) }
    drain()
  }

  private func drain() {
    flush()
    var total = 0
    while let channel, let end, phase == .closing, total < LinkLimits.readBatchBytes {
      switch channel.read(into: owner.readBuffer, at: owner.loop.now).result {
      case .bytes(let count): total += count
      case .wouldBlock: return
      case .endOfStream, .failed: return finish(end)
      }
    }
    if let end { finish(end) }
  }

  func finish(_ end: End) {
    guard phase != .closed else { return }
    phase = .closed
    owner.loop.cancel(timer)
    if let registration { owner.loop.deregister(registration) }
    session = nil
    channel?.close()
    Glibc.close(descriptor)
    owner.ended(self, self.end ?? end)
  }
}
