import MeshObjects
import SnapshotModel

/// The clusters and the settings of filters that the patches of one workload add, by their names.
struct PatchDefinitions {
  typealias Selected = (entry: PatchIndex.Entry, scope: PatchScope)

  private var byName: [String: [Selected]] = [:]
  private let rootNamespace: String
  private let gateways: Set<String>?

  /// - Parameter gateways: all that the workload serves; nil unless it is a gateway.
  init(_ patches: [Selected], rootNamespace: String, gateways: Set<String>?) {
    (self.rootNamespace, self.gateways) = (rootNamespace, gateways)
    for selected in patches {
      let patch = selected.entry.patch
      if patch.applyTo == .extensionConfig || patch.applyTo == .cluster && !patch.effects.isEmpty && !patch.operation.merges {
        byName[patch.name, default: []].append(selected)
      }
    }
  }

  /// Namespaces and Gateways share a gateway here that Istio would give proxies of their own. So a filter takes a definition only
  /// from its own or the root namespace, and only one that is for all of the filter's traffic.
  func effects(of target: EnvoyFilter.Target, named name: String, for filter: PatchIndex.Entry, in scope: PatchScope)
    -> PatchEffects?
  {
    byName[name]?.last {
      $0.entry.patch.applyTo == target && ($0.entry.namespace == filter.namespace || $0.entry.namespace == rootNamespace)
        && covers($0.scope, scope)
    }?.entry.patch.effects
  }

  private func covers(_ definition: PatchScope, _ filter: PatchScope) -> Bool {
    if let gateways { return definition.gateways?.isSuperset(of: filter.gateways ?? gateways) ?? true }
    if definition.gateways == nil { return true }
    guard filter.gateways != nil, let exempt = filter.exemptServices else { return false }
    return definition.exemptServices?.isSubset(of: exempt) ?? false
  }
}
