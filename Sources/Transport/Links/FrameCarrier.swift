import Networking
import Primitives

/// Identifies one link and its frame queue. An id is never reused within a process.
package struct LinkID: Hashable, Sendable {
  package let number: UInt64
  init(_ number: UInt64) { self.number = number }
}

/// The node at the other end of a link, as its certificate proves it.
package struct LinkPeer: Hashable, Sendable {
  package let node: NodeName
  package let link: LinkID
  /// Why the peer is trusted; known only for a link on which a frame has arrived.
  package let trust: LinkTrust?
  /// The address of the link's remote end; known only for a link on which a frame has arrived.
  package let host: IPAddress?

  package init(node: NodeName, link: LinkID, trust: LinkTrust? = nil, host: IPAddress? = nil) {
    self.node = node
    self.link = link
    self.trust = trust
    self.host = host
  }

  package static func == (a: LinkPeer, b: LinkPeer) -> Bool { a.node == b.node && a.link == b.link }

  package func hash(into hasher: inout Hasher) { hasher.combine(link) }
}

/// Carries frames between nodes: `LinkNetwork`, or a pair in memory.
///
/// Everything given to one link in one lane arrives in order or not at all. `onFrame` and `onLinkClosed` are called on one
/// thread, must return at once, and have to be set before the carrier starts.
package protocol FrameCarrier: AnyObject, Sendable {
  var localNode: NodeName { get }
  /// The current link to `node`: an established one, or a queue that the next link will drain. Nil if no address is known or the
  /// peer limit is reached.
  func link(to node: NodeName) -> LinkID?
  func send(_ frame: Frame, on link: LinkID) -> SendResult
  func onFrame(_ kinds: [FrameKind], _ handler: @escaping @Sendable (LinkPeer, Frame) -> Void)
  /// Called once for every link that ended, with a reason for people; nothing more arrives on it.
  func onLinkClosed(_ handler: @escaping @Sendable (LinkPeer, String) -> Void)
}
