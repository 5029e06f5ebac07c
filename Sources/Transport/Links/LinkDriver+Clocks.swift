import Networking
import Primitives

/// Nodes compare wall clocks when they open a link. A node whose clock is changed reopens its links.
extension LinkDriver {
  /// Reads the wall clock once and counts on from there, so that a later clock change can be detected per link.
  func clockOfNewLink() -> () -> UInt64? {
    let seconds = wallSeconds()
    let readAt = EventLoop.monotonicNow()
    return { UInt64(max(0, seconds + (EventLoop.monotonicNow() - readAt).components.seconds)) }
  }

  /// Replaces the links that were opened before the wall clock was changed. It checks each link's clock instead of watching for a
  /// jump, since a jump may be missed, and a replacement may lose the tie-break against the old link.
  func replaceLinksOfEarlierClock() {
    let present = max(0, wallSeconds())
    replaceLinks { peer, link in
      guard peer.dial == nil, peer.replacementAt == nil, let seconds = link.wallSeconds else { return false }
      return abs(Int64(clamping: seconds) - present) > LinkLimits.clockToleranceSeconds
    }
  }

  func compareClocks(_ node: NodeName, lead: Int64?) {
    let differs = lead.map { $0.magnitude > UInt64(LinkLimits.clockToleranceSeconds) } ?? false
    let differed = with(node) { peer in
      defer { peer.clockDiffers = differs }
      return peer.clockDiffers
    }
    if differs || differed { events(.clockDiffers(node, seconds: differs ? lead ?? 0 : 0)) }
  }
}
