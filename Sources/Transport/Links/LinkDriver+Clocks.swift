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

  /// Checks each link's clock rather than watching for a jump, which may be missed. A replacement may also lose a tie-break.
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
