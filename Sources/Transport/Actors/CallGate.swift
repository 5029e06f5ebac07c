/// Decides about each call of a peer before its arguments are decoded. Runs on the thread that carries the links.
public typealias CallGate = @Sendable (MeshTarget, LinkPeer) -> CallAdmission

public enum CallAdmission: Sendable {
  case refused(MeshError)
  case inSharedMailbox
  /// The call waits in a small mailbox of its caller's, so it holds up the calls of no other node.
  case inOwnMailbox
  /// The same with one mailbox for all such callers, whose names are not limited in number.
  case inStrangersMailbox
}
