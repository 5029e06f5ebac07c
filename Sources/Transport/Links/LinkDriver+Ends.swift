import Networking
import Primitives

/// Handles and reports the end of a link.
extension LinkDriver {
  /// Reports why a link has ended, forgets it, and dials again where the peer is still needed.
  func ended(_ link: Link, _ end: Link.End) {
    handshaking[ObjectIdentifier(link)] = nil
    report(end, of: link)
    if let peer = link.untimely, let lead = peer.clockLead {
      with(peer.node) { $0.clockDiffers = true }
      events(.clockDiffers(peer.node, seconds: lead))
    }
    let reason = Self.words(end)
    if let waiter = link.seedWaiter.take() {
      switch Self.refusal(end) {
      case .joinSecretMismatch: waiter.resume(throwing: MeshError.wrongSecret(at: link.address))
      case let code: waiter.resume(throwing: MeshError(code == nil ? .nodeUnreachable : .invalid, "\(link.address): \(reason)"))
      }
    }
    if let peer = link.peer {
      endedEstablished(link, peer.node, end)
    } else if let node = link.dialled, peers[node]?.dial === link {
      with(node) { $0.dial = nil }
      let refusal = Self.refusal(end)
      if let present = peers[node]?.link {
        // Close the existing link too, which was opened before both sides knew their cluster ids.
        if refusal == .wrongCluster { return present.close(.goodbye(reason)) }
        if link.isReplacement { scheduleReplacement(node, within: LinkLimits.redial.limit...(LinkLimits.redial.limit * 2)) }
        return
      }
      dialFailed(node, reason, link.address, refusal: refusal)
      // If another node has answered at this peer's address, that node may have moved there.
      if case .refusedHere(let own) = end, own.code == .identityMismatch, let found = own.node,
        link.address == shared.address(node)
      {
        follow(found, to: link.address)
      }
    } else if !link.isOutbound, case .failed = end {
      events(.failed(node: nil, address: link.address, text: reason))
    }
    if isClosing, peers.values.allSatisfy({ $0.link == nil && $0.retired.isEmpty }) { reportClosed() }
  }

  func refuseProcess(of node: NodeName, incarnation: UInt64, _ denial: LinkDenial) {
    with(node) { $0.refusedProcess = (incarnation, denial) }
    for link in peers[node]?.all ?? [] where link.peer?.incarnation == incarnation { link.close(.goodbye(denial.text)) }
  }

  private static func refusal(_ end: Link.End) -> LinkRejection? {
    switch end {
    case .refusedByPeer(let code, _): code
    case .refusedHere(let refusal): refusal.code
    case .failed, .goodbye: nil
    }
  }

  private func endedEstablished(_ link: Link, _ node: NodeName, _ end: Link.End) {
    let reason = Self.words(end)
    let wasCurrent = peers[node]?.link === link
    with(node) { peer in
      if wasCurrent {
        peer.link = nil
        peer.clockDiffers = false
      }
      peer.retired.removeAll { $0 === link }
    }
    if let outbox = link.outbox { drop(outbox, reason) }
    guard wasCurrent else { return }
    // An overloaded peer may abandon a handshake that this side just finished. That reset does not mean that it died.
    let isAbandoned: Bool = Self.cause(end) == .reset && loop.now < link.beganAt + gracePeriod()
    events(.down(node, isAbandoned ? .timedOut : Self.cause(end), text: reason))
    guard !isClosing, peers[node]?.isWanted == true, peers[node]?.dial == nil else { return }
    // The node with the lower name dials sooner, so that the two rarely call each other at the same time.
    let low = local.name < node ? LinkLimits.redial.initial / 2 : LinkLimits.redial.initial * 2
    scheduleDial(node, after: random.duration(in: low...(low * 2)))
  }

  /// Says what was refused, in a sentence that names the peer and, where there is one, the remedy.
  private func report(_ end: Link.End, of link: Link) {
    let address = link.address
    switch end {
    case .refusedHere(let refusal):
      let isProof = [.joinSecretMismatch, .joinSecretMissing, .tokenRefused].contains(refusal.code)
      if isProof, let ip = address.ip, !link.isOutbound { limiter.recordFailure(from: ip, now: loop.now) }
      let who = refusal.node.map { "\($0) at \(address)" } ?? "\(address)"
      events(
        .refused(
          refusal.code, byPeer: false, node: refusal.node, address: address, text: "\(who) was refused: \(refusal.here)"))
    case .refusedByPeer(let code, let words):
      // Name the peer on an inbound link too, since this node might never dial it.
      let node = link.dialled ?? (code == .copy || code == .formerVoter ? link.greeted : nil)
      let who = node.map { "\(address) (\($0))" } ?? "\(address)"
      events(
        .refused(code, byPeer: true, node: node, address: address, text: "\(who) refused this node: \(words)"))
    case .failed, .goodbye: return
    }
  }

  private static func cause(_ end: Link.End) -> LinkDownCause {
    if case .failed(_, let cause) = end { cause } else { .closed }
  }

  private static func words(_ end: Link.End) -> String {
    switch end {
    case .failed(let text, _), .goodbye(let text): text
    case .refusedHere(let refusal): "refused: \(refusal.here)"
    case .refusedByPeer(_, let text): "it refused this node: \(text)"
    }
  }
}
