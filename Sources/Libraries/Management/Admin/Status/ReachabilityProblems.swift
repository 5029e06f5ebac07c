import Cluster
import Membership
import Primitives
import Problems

/// Describes what the nodes have found out about the reachability of each other's mesh ports.
public struct ReachabilityProblems {
  private let meshPort: UInt16

  public init(of local: ClusterLocal) { meshPort = local.meshPort }

  /// One problem per live node that reports being unreachable. `top` derives these itself, and so knows the node.
  public func all(in view: ClusterView) -> [(node: NodeName, problem: Problem)] {
    view.registry.nodes.filter { !$0.entry.unreachableFrom.isEmpty }.compactMap { node in
      guard let member = view.member(node.owner), member.state.isLive else { return nil }
      let text = sentence(of: node.owner, at: member.address.host, from: node.entry.unreachableFrom)
      return (node.owner, Problem(.nodeUnreachable, text, scope: .local))
    }
  }

  public func sentence(of node: NodeName, at host: String, from others: [NodeName]) -> String {
    """
    \(node) cannot be reached from \(others.map(\.string).joined(separator: ", ")), so calls to its workloads fail: \
    \(AddressForm.hostPort(host, meshPort)) is behind NAT or a firewall; \
    open the port, or give the node an address to which the other hosts have a route
    """
  }
}
