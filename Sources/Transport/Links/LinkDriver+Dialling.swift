import Networking
import Primitives
import Synchronization

/// The peers that this node dials, and when it dials again.
extension LinkDriver {
  func setWanted(_ wanted: [NodeName: SocketAddress]) {
    guard !isClosing else { return }
    for node in peers.keys where wanted[node] == nil { with(node) { $0.isWanted = false } }
    for node in wanted.keys.sorted() where node != local.name {
      let isNew = with(node) { peer in
        defer { peer.isWanted = true }
        return !peer.isWanted && peer.link == nil && peer.dial == nil && peer.redialAt == nil
      }
      guard isNew else { continue }
      // The lower name dials first, so that most pairs do not call each other at the same time.
      if local.name < node {
        dial(node)
      } else {
        scheduleDial(node, after: random.duration(in: .milliseconds(100)...(.milliseconds(300))))
      }
    }
  }

  /// Called when frames are queued for a node that has no link.
  func need(_ node: NodeName) {
    guard let outbox = shared.current(node), peers[node]?.link?.outbox !== outbox else { return }
    guard !isClosing else { return drop(outbox, "this node is closing its links") }
    guard let peer = peers[node] else { return dial(node) }
    guard peer.dial == nil else { return }
    if let redialAt = peer.redialAt, peer.failures > 0 {
      // Keep the frames if the redial is soon. Otherwise fail the callers now with the last error.
      if redialAt - loop.now > LinkLimits.redial.initial * 4 { drop(outbox, peer.lastFailure) }
      return
    }
    dial(node)
  }

  func scheduleDial(_ node: NodeName, after delay: Duration) {
    let token = loop.schedule(after: delay) { [weak self] in
      guard let self else { return }
      with(node) { $0.redialAt = nil }
      // Also redial a peer with clock skew, since only a new link can show that the clocks agree again.
      if peers[node]?.isWanted == true || peers[node]?.clockDiffers == true || shared.current(node) != nil { dial(node) }
    }
    with(node) { peer in
      loop.cancel(peer.redial)
      peer.redial = token
      peer.redialAt = loop.now + delay
    }
  }

  func dial(_ node: NodeName, at found: SocketAddress? = nil, isReplacement: Bool = false) {
    guard !isClosing, peers[node]?.dial == nil, isReplacement || peers[node]?.link == nil else { return }
    with(node) { peer in
      loop.cancel(peer.redial)
      peer.redialAt = nil
    }
    guard let address = found ?? shared.address(node) else { return dialFailed(node, "no address is known", nil) }
    do throws(SystemError) {
      let link = try connect(to: address, as: handshakeLocal(dialled: node, isReplacement: isReplacement))
      with(node) { $0.dial = link }
      start(link)
    } catch {
      dialFailed(node, error.description, address)
    }
  }

  func dial(seed address: SocketAddress, for waiter: CheckedContinuation<NodeName, any Error>) {
    do {
      guard !isClosing else { throw MeshError(.unavailable, "this node is closing its links") }
      let link = try connect(to: address, as: handshakeLocal())
      link.seedWaiter = waiter
      start(link)
    } catch {
      waiter.resume(throwing: MeshError(.nodeUnreachable, "\(error)"))
    }
  }

  private func connect(to address: SocketAddress, as handshake: LinkHandshake.Local) throws(SystemError) -> Link {
    let source = address.family == local.address.family ? local.address : local.secondAddress
    let socket = try Socket.connect(to: address, from: source?.sourceForDialling)
    return Link(
      owner: self, descriptor: socket.release(), address: address, isOutbound: true, local: handshake, security: security)
  }

  /// Dials a peer that responded at another peer's address, as after an address swap. The handshake verifies its name.
  func follow(_ node: NodeName, to address: SocketAddress) {
    guard peers[node]?.link == nil, shared.address(node) != address else { return }
    peers[node]?.dial?.finish(.goodbye("it has moved"))
    dial(node, at: address)
  }

  func dialFailed(_ node: NodeName, _ text: String, _ address: SocketAddress?, refusal: LinkRejection? = nil) {
    let isNews = with(node) { peer in
      defer { peer.lastFailure = text }
      peer.failures += 1
      return peer.lastFailure != text || peer.failures == 1
    }
    if isNews, refusal == nil, let address { events(.failed(node: node, address: address, text: text)) }
    guard peers[node]?.link == nil else { return }
    if let outbox = shared.current(node) { drop(outbox, text) }
    let failures = with(node) { $0.failures }
    // Certificate refusals are transient: an outdated one is replaced within a second, and a clock may be corrected.
    let isLasting = refusal != nil && refusal != .untrustedCertificate
    let pause = refusal == .nameInUse ? LinkLimits.redialForName : LinkLimits.redialRefused
    let delay = isLasting ? pause : Self.redialDelay(failures: failures)
    scheduleDial(node, after: random.jittered(delay + gracePeriod() / 4))
  }

  /// The longest wait before the next attempt after that many failed ones, at least one; half of it is jitter.
  static func redialDelay(failures: Int) -> Duration {
    LinkLimits.redial.delay(afterEarlierFailures: failures - 1)
  }

  func drop(_ outbox: Outbox, _ reason: String) {
    shared.remove(outbox)
    let handlers = shared.handlers.withLock { $0.closed }
    for handler in handlers { handler(LinkPeer(node: outbox.node, link: outbox.id), reason) }
  }

  /// Replaces the link unless it has ended by then, or was made anew with the present certificate.
  func scheduleRenewal(_ node: NodeName, within spread: Duration) {
    loop.schedule(after: random.duration(in: .zero...spread)) { [weak self] in
      guard let self, let link = peers[node]?.link,
        link.security.credentials.identity.chain.first != security.credentials.identity.chain.first
      else { return }
      dial(node, isReplacement: true)
    }
  }

  /// Replaces the node's link after a random delay, so that nodes that renew together do not all dial at the same time.
  func scheduleReplacement(_ node: NodeName, within range: ClosedRange<Duration>) {
    let delay = random.duration(in: range)
    if let due = peers[node]?.replacementAt, due <= loop.now + delay { return }
    let token = loop.schedule(after: delay) { [weak self] in
      guard let self, peers[node] != nil else { return }
      with(node) { $0.replacementAt = nil }
      if peers[node]?.link != nil { dial(node, isReplacement: true) }
    }
    with(node) { peer in
      loop.cancel(peer.replacement)
      peer.replacement = token
      peer.replacementAt = loop.now + delay
    }
  }
}

extension SocketAddress {
  /// The source address for outbound links, so that peers see the node's own address; nil for a wildcard.
  var sourceForDialling: IPAddress? {
    guard let ip, !ip.isUnspecified else { return nil }
    return ip
  }
}
