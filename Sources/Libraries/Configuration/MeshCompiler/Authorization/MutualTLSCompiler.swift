import MeshObjects
import SnapshotModel

/// Finds the PeerAuthentication in force: of the workload, else of its namespace, else of the mesh (Istio, PeerAuthentication).
struct MutualTLSCompiler {
  /// The oldest first.
  let policies: [(namespace: String, spec: PeerAuthentication)]
  let rootNamespace: String

  func demand(namespace: String, labels: [String: String]) -> MutualTLSRequirement {
    func first(in namespace: String, _ isMeant: (PolicyTarget) -> Bool) -> PeerAuthentication? {
      policies.first { $0.namespace == namespace && isMeant($0.spec.target) }?.spec
    }
    let isWide: (PolicyTarget) -> Bool = { $0.matchLabels?.isEmpty ?? true }
    let isOfMesh = namespace == rootNamespace
    let workload = isOfMesh ? nil : first(in: namespace) { !isWide($0) && $0.selects(labels) }
    let ofNamespace = isOfMesh ? nil : first(in: namespace, isWide)
    let ofMesh = first(in: rootNamespace, isWide)
    let mode = [workload, ofNamespace, ofMesh].lazy.compactMap { $0?.mode }.first { $0 != .unset }
    let isStrict = mode == .strict
    let others = (workload?.ports ?? [:]).filter { $0.value != .unset && ($0.value == .strict) != isStrict }
    return MutualTLSRequirement(isStrict: isStrict, exceptions: Set(others.keys))
  }
}
