import Cluster
import Consensus
import Membership
import Primitives
import Transport

extension ClusterRuntime {
  /// Returns the workload in a registry entry. Throws unless the node signed the entry, still has it, and may host it.
  nonisolated func grantedWorkload(_ entry: [UInt8], of node: NodeName) async throws(MeshError) -> WorkloadRegistryEntry {
    guard let workload = await verifiedWorkload(entry, of: node)
    else {
      guard !view.control.rights.isWorker(node) else {
        throw refusal(
          DeniedAction(
            .node(node), mayNot: "get credentials by this registry entry",
            needs: "its own signature on a workload that it has now"))
      }
      throw MeshError(.unauthorized, "the registry entry is not one that \(node) signed for a workload it has now")
    }
    try checkGrant(of: node, namespace: workload.namespace, account: workload.serviceAccount)
    return workload
  }

  /// Throws unless the node may host the account. A nil node means this one.
  nonisolated func checkGrant(of node: NodeName? = nil, namespace: DNSLabel, account: DNSLabel) throws(MeshError) {
    if let denial = view.control.rights.denial(toHost: namespace, account: account, on: node ?? local.name) {
      throw node == nil ? localRefusal(denial) : refusal(denial)
    }
  }

  /// Refuses an action of this node itself. The audit log names the local user who requested it.
  @discardableResult public nonisolated func localRefusal(_ denial: DeniedAction) -> MeshError {
    guard let asker = Asker.current, let uid = asker.uid else { return refusal(denial) }
    let audited = DeniedAction(.user(uid: uid), mayNot: denial.act, needs: denial.right, process: asker.process)
    return MeshError(refusal(audited).code, denial.description)
  }
}
