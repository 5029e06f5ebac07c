/// Authorizes each call from a peer before its arguments are decoded. Runs on the links' thread.
package typealias CallGate = @Sendable (MeshTarget, LinkPeer) -> CallAdmission

package enum CallAdmission: Sendable {
  case refused(MeshError)
  case inSharedMailbox
  /// The call is queued in a small per-caller mailbox, so that it cannot delay calls from other nodes.
  case inOwnMailbox
  /// The call is queued in one small mailbox shared by all unknown callers, since their number is unbounded.
  case inStrangersMailbox
}
