import MeshObjects
import SnapshotModel

/// The Gateways that a set of a workload's listeners serve.
struct PassedGateways {
  private let byKey: [ObjectKey: PolicySelection.PassedGateway]
  /// The Gateways of both APIs.
  private let byNamespace: [String: [String]]
  /// Those that share a listener with another namespace.
  private let sharing: Set<String>

  init(at listeners: [GatewayListener]) {
    byKey = Dictionary(listeners.flatMap(\.passedGateways).map { ($0.key, $0) }) { first, _ in first }
    byNamespace = Dictionary(grouping: listeners.flatMap(\.gateways), by: GatewayListener.namespace)
    sharing = Set(listeners.filter(\.spansNamespaces).flatMap(\.gateways))
  }

  /// The namespace-qualified names of the Gateways that an object targets.
  ///
  /// - Parameter actsOnConnections: a connection to a shared listener belongs to no namespace, so a guest does not get it.
  func named(
    by target: PolicyTarget, of namespace: String, _ record: WorkloadRecord, _ selection: PolicySelection,
    actsOnConnections: Bool = false
  ) -> Set<String> {
    let isGuest: Bool = selection.isShared(record) && selection.isGuest(target, of: namespace, at: record.labels)
    let guarded: [String] = isGuest ? (byNamespace[namespace] ?? []).filter { !actsOnConnections || !sharing.contains($0) } : []
    let candidates = target.namedKeys(in: namespace)?.compactMap { byKey[$0] } ?? Array(byKey.values)
    let named = candidates.filter {
      selection.applies(target, of: namespace, to: record.labels, in: record.namespace, passing: $0)
    }
    return Set(named.map { "\($0.key.namespace)/\($0.key.name)" }).union(guarded)
  }
}

extension PolicyTarget {
  /// Returns the keys of the targeted objects, or nil if the target selects by labels or GatewayClass instead.
  func namedKeys(in namespace: String) -> [ObjectKey]? {
    let keys = references.compactMap { $0.key(in: namespace) }
    return keys.isEmpty || keys.count < references.count ? nil : keys
  }
}
