import Cluster
import Consensus
import Membership
import Primitives

/// A node that belongs to the cluster, running or not: it has neither left for good nor been forgotten.
public struct ExpectedNode {
  public let name: NodeName
  /// The node's addresses; nil if unknown.
  public let hosts: NodeHosts?
  /// Nil if the node has not appeared in gossip since this node started, or for a day.
  public let member: Member?

  /// Sorted by name.
  ///
  /// - Parameter listed: the addresses that the cluster file gives.
  public static func all(in view: ClusterView, listed: [NodeName: NodeHosts] = [:]) -> [ExpectedNode] {
    let members = Dictionary(view.members.map { ($0.name, $0) }) { first, _ in first }
    return view.control.trust.nodes.union(members.keys).sorted().compactMap { name in
      let member = members[name]
      let hasDeparted = view.isDeparting(name) && (member?.state ?? .left) == .left
      let admitted = view.control.nodes[name].map { NodeHosts($0.address) }
      return hasDeparted ? nil : ExpectedNode(name: name, hosts: member?.hosts ?? listed[name] ?? admitted, member: member)
    }
  }
}
