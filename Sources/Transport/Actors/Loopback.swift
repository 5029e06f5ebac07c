import Primitives
import Synchronization

/// Carries the calls that a node makes to itself, through a protocol's stub or through a reference to an ended actor.
///
/// Frames arrive on the sender's thread. Each direction has a link of its own, so that no session calls itself under its lock.
final class Loopback: FrameCarrier {
  /// The ids of the two directions. `LinkNetwork` never gives these numbers to a real link.
  static let calling = LinkID(0)
  static let serving = LinkID(.max)

  let localNode: NodeName
  private let handler = Mutex<(@Sendable (LinkPeer, Frame) -> Void)?>(nil)

  init(_ node: NodeName) { localNode = node }

  static func carries(_ link: LinkID) -> Bool { link == calling || link == serving }

  func link(to node: NodeName) -> LinkID? { Self.calling }

  func send(_ frame: Frame, on link: LinkID) -> SendResult {
    guard frame.body.count <= frame.kind.bodyBytesMax else { return .tooLong }
    let peer = LinkPeer(node: localNode, link: link == Self.calling ? Self.serving : Self.calling)
    handler.withLock { $0 }?(peer, frame)
    return .queued
  }

  func onFrame(_ kinds: [FrameKind], _ handler: @escaping @Sendable (LinkPeer, Frame) -> Void) {
    self.handler.withLock { $0 = handler }
  }

  func onLinkClosed(_ handler: @escaping @Sendable (LinkPeer, String) -> Void) {}
}
