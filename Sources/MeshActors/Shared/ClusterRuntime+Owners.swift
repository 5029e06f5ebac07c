import Cluster
import Consensus
import Primitives
import Traffic
import Transport

extension ClusterRuntime {
  /// The node that currently owns a rate limit budget.
  public nonisolated func owner(ofRateLimit budget: [UInt8]) -> NodeName? {
    owners(ofRateLimit: budget)?.owner
  }

  /// Returns a budget's owner and successor among the control nodes. A worker node that reaches none keeps its own budgets.
  package nonisolated func owners(ofRateLimit budget: [UInt8]) -> (owner: NodeName, next: NodeName?)? {
    let rights = view.control.rights
    let keepers = nodesInReach.filter { !rights.isWorker($0) }
    return RateLimitOwners.of(budget, among: keepers.isEmpty ? [local.name] : keepers)
  }

  /// This node, and the others that are alive and that it can dial.
  package nonisolated var nodesInReach: [NodeName] {
    [local.name] + view.aliveNodes.filter { $0 != local.name && links.hasAddress(of: $0) }
  }
}
