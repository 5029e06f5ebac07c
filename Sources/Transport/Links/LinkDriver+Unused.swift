import Networking
import Primitives

/// Closes the links that neither side needs or uses.
///
/// The side that dialled offers to close the link with an `unused` frame, and the other side agrees with a second one. Both
/// sides then retire the link as they would a replaced link, so that no frame in flight is lost.
extension LinkDriver {
  private static let offer: UInt64 = 0
  private static let agreement: UInt64 = 1

  func offerToClose(_ link: Link, with node: NodeName) {
    guard let unusedTime, link.isOutbound, isUnused(link, with: node, for: unusedTime), loop.now - link.offeredAt >= unusedTime
    else { return }
    link.offeredAt = loop.now
    link.write(Frame(kind: .unused, lane: .urgent, id: Self.offer))
    link.flush()
  }

  func receivedUnused(_ frame: Frame, on link: Link, _ node: NodeName) {
    guard peers[node]?.link === link, let outbox = link.outbox else { return }
    if frame.id == Self.offer {
      guard let unusedTime, isUnused(link, with: node, for: unusedTime / 2) else { return }
      link.write(Frame(kind: .unused, lane: .urgent, id: Self.agreement))
    } else if link.offeredAt == .zero {
      return
    }
    with(node) { peer in
      peer.link = nil
      peer.clockDiffers = false
    }
    shared.takeOutOfUse(outbox)
    retire(link)
    events(.down(node, .closed, text: "it was not used"))
    if peers[node]?.isWanted == true { dial(node) }
  }

  private func isUnused(_ link: Link, with node: NodeName, for time: Duration) -> Bool {
    peers[node]?.link === link && peers[node]?.isWanted == false && link.held == nil && link.outbox?.isIdle == true
      && loop.now - max(link.usedAt, link.establishedAt) >= time
  }
}
