import Consensus
import Networking
import Primitives
import Transport

/// Decides whether another node may link to this one, after that node has proved its identity, or that it knows the join secret
/// or a token.
///
/// No such proof is enough by itself. A certificate stays valid after the cluster has forgotten its node, so the node must also
/// still be a member. The join secret or a token does not admit a node under a name that is in use, or else whoever has one
/// could take the place of a dead node.
struct LinkAdmission {
  /// Nodes that the cluster file names.
  var listed: Set<NodeName>
  /// The newest control state that this node has.
  var control: ControlState
  /// Whether there is a Raft leader. Without one, `control` may be stale.
  var hasLeader = true
  /// This node, if it is the only voter. No other node can then have a later log, unless this node's disk was rolled back.
  var soleVoter: NodeName?

  /// As `refusal`, with the code that tells a former voter to stop voting.
  func denial(of node: NodeName, trust: LinkTrust, authorities: [[UInt8]], ownsFirst: Bool) -> LinkDenial? {
    guard isFormerVoter(node, trust: trust, own: Array(authorities.prefix(1))) else {
      return refusal(of: node, trust: trust, authorities: authorities, ownsFirst: ownsFirst).map { LinkDenial(.declined, $0) }
    }
    return LinkDenial(
      .formerVoter,
      "\(node) was a voter before the cluster was recovered without it, and may have changes that the cluster lacks; "
        + "save those there with mesh-node cluster backup --local FILE, stop it, "
        + "move its data directory and cluster.json away, and join it with a new token: mesh-node token create")
  }

  /// Whether the node offers the CA of a voter that a quorum recovery left out, and has not been admitted again with that CA. A
  /// node with a token never counts as one.
  private func isFormerVoter(_ node: NodeName, trust: LinkTrust, own: [[UInt8]]) -> Bool {
    if case .token = trust { return false }
    guard Self.isAnyKnown(own, QuorumRecovery.formerAuthorities(of: node, in: control)) else { return false }
    return control.desiredState(of: node) == .gone || !Self.isAnyKnown(own, control.trust.anchors(of: node).map(\.certificate))
  }

  /// Why the node is refused with this kind of trust, in a message shown on both sides; nil if it is admitted.
  ///
  /// - Parameter ownsFirst: the node has proved that it has the key of the first authority.
  func refusal(of node: NodeName, trust: LinkTrust, authorities: [[UInt8]], ownsFirst: Bool = false) -> String? {
    let loggedAuthorities = control.trust.anchors(of: node)
    if control.desiredState(of: node) == .gone {
      guard loggedAuthorities.isEmpty else {
        return
          "\(node) is being forgotten by the cluster; when that is done, start it again with a new token: mesh-node token create"
      }
      // The node was evicted while it ran, so knowing the join secret no longer admits it.
      switch trust {
      case .token, .ownToken: return nil
      case .bundle, .joinSecret, .laterMember:
        return "\(node) was shut out of the cluster, and comes back with a new token only: mesh-node token create"
      }
    }
    switch trust {
    // This node's own join token may be an old one, whose key a worker node can read in the Raft log.
    case .ownToken: break
    // The CAs that this node knew may all have been replaced. With a leader, it learns the new ones from the log.
    case .laterMember:
      guard hasLeader else { return nil }
      guard let soleVoter else { return "\(node) is not known as a member yet" }
      // The link would let this node adopt the peer's state, so a mere claim is not enough.
      return "\(node) has a later state than \(soleVoter), which was rolled back or recovered; if the others have a leader, "
        + "stop \(soleVoter), forget it there, and join it with an empty data directory; else join \(node) with a new token"
    case .bundle where control.isForgotten(node), .joinSecret where control.isForgotten(node):
      return "\(node) was forgotten by the cluster, and comes back with a new token only: mesh-node token create"
    case .bundle:
      guard !loggedAuthorities.isEmpty else { return listed.contains(node) ? Self.noMember(node) : Self.unlisted(node) }
    case .joinSecret:
      guard listed.contains(node) || !loggedAuthorities.isEmpty || control.nodes[node] != nil else {
        return Self.unlisted(node)
      }
    // The token was already validated along with its key.
    case .token: break
    }
    // A forgotten node's certificate stays valid after another node takes its name. Anybody can offer another node's CA, so a
    // CA counts only with proof of its key.
    let proven: [[UInt8]] = Array(authorities.prefix(ownsFirst ? 1 : 0))
    guard !loggedAuthorities.isEmpty, !Self.isAnyKnown(proven, loggedAuthorities.map(\.certificate)) else { return nil }
    return """
      the cluster knows \(node) with another certificate authority; give it back the pki folder of its data directory, \
      join under a new name with --node NAME, or, when the other is gone for good: mesh-node node forget \(node)
      """
  }

  private static func noMember(_ node: NodeName) -> String {
    """
    \(node) is no member of the cluster, or was forgotten by it, and did not prove that it knows the join secret; \
    copy the join secret file of a node of the cluster to it, or start it with a token: mesh-node token create
    """
  }

  private static func unlisted(_ node: NodeName) -> String {
    """
    \(node) is not among the nodes of cluster.json; add it there on every host and start the nodes again, \
    or let it in with a token: mesh-node token create
    """
  }

  /// Compares by key, since a renewed CA keeps its key but has a new certificate.
  private static func isAnyKnown(_ offered: [[UInt8]], _ known: [[UInt8]]) -> Bool {
    if known.isEmpty { return false }
    if known.contains(where: offered.contains) { return true }
    let keys = Set(known.compactMap(key))
    return offered.contains { der in key(der).map(keys.contains) ?? false }
  }

  private static func key(_ der: [UInt8]) -> PublicKey? { try? Certificate(der: der).publicKey }
}
