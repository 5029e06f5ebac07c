import MeshObjects
import SnapshotModel

/// The Gateway API Gateways that a set of a workload's listeners serve.
struct PassedGateways {
  private let byKey: [ObjectKey: PolicySelection.PassedGateway]

  init(at listeners: [GatewayListener]) {
    byKey = Dictionary(listeners.flatMap(\.passedGateways).map { ($0.key, $0) }) { first, _ in first }
  }

  /// The namespace-qualified names of the Gateways that an object targets.
  func named(by target: PolicyTarget, of namespace: String, _ record: WorkloadRecord, _ selection: PolicySelection) -> Set<
    String
  > {
    let candidates = target.namedKeys(in: namespace)?.compactMap { byKey[$0] } ?? Array(byKey.values)
    let named = candidates.filter {
      selection.applies(target, of: namespace, to: record.labels, in: record.namespace, passing: $0)
    }
    return Set(named.map { "\($0.key.namespace)/\($0.key.name)" })
  }
}

extension PolicyTarget {
  /// Returns the keys of the targeted objects, or nil if the target selects by labels or GatewayClass instead.
  func namedKeys(in namespace: String) -> [ObjectKey]? {
    let keys = references.compactMap { $0.key(in: namespace) }
    return keys.isEmpty || keys.count < references.count ? nil : keys
  }
}
