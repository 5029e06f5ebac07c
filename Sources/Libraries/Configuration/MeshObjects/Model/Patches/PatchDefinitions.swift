import SnapshotModel

/// The clusters and filter configurations that EnvoyFilter patches define, indexed by name.
///
/// Istio gives namespaces and Gateways separate proxies, but here they can share one gateway, so one's definition could affect
/// another's traffic. A filter therefore uses a definition only if the definition comes from the filter's own namespace or the
/// root namespace, and applies to all of the filter's traffic.
package struct PatchDefinitions {
  package struct Placed {
    let patch: EnvoyFilter.Patch
    let namespace: String
    let scope: PatchScope

    /// - Parameter scope: the traffic that the patch applies to. The default, all traffic, is for when no workload is known.
    package init(_ patch: EnvoyFilter.Patch, of namespace: String, in scope: PatchScope = PatchScope()) {
      self.patch = patch
      self.namespace = namespace
      self.scope = scope
    }
  }

  private var byName: [String: [Placed]] = [:]
  private let rootNamespace: String
  private let gateways: Set<String>?

  /// - Parameter gateways: all Gateways that the workload serves; nil unless it is a gateway.
  package init(_ patches: [Placed], rootNamespace: String, gateways: Set<String>? = nil) {
    self.rootNamespace = rootNamespace
    self.gateways = gateways
    for placed in patches {
      let patch = placed.patch
      let definesFilter = patch.applyTo == .extensionConfig && patch.addsFilter
      if definesFilter || patch.effects[AddedCluster.self] != nil {
        byName[patch.name, default: []].append(placed)
      }
    }
  }

  /// A filter's settings with its references resolved. A `DiscoveredFilter` without a definition stays unresolved.
  package func effects(of filter: Placed) -> PatchEffects {
    var effects = filter.patch.effects
    if effects[DiscoveredFilter.self] != nil { effects = find(.extensionConfig, filter.patch.name, for: filter) ?? effects }
    func added(_ cluster: String) -> CalledService? { find(.cluster, cluster, for: filter)?[AddedCluster.self]?.service }
    if var inserted = effects[InsertedAuthorizer.self] {
      inserted.authorizer.service = added(inserted.cluster) ?? inserted.authorizer.service
      return PatchEffects([inserted])
    }
    if var policy = effects[RateLimitPolicy.self] {
      policy.service = added(policy.cluster) ?? policy.service
      return PatchEffects([policy])
    }
    return effects
  }

  /// The settings of the last patch that defines `name` and that `filter` may use.
  private func find(_ target: EnvoyFilter.Target, _ name: String, for filter: Placed) -> PatchEffects? {
    byName[name]?.last {
      $0.patch.applyTo == target && ($0.namespace == filter.namespace || $0.namespace == rootNamespace)
        && covers($0.scope, filter.scope)
    }?.patch.effects
  }

  /// Whether a definition applies to all the traffic that a filter applies to.
  private func covers(_ definition: PatchScope, _ filter: PatchScope) -> Bool {
    // A definition without `targetRefs` applies to all traffic of the workload.
    guard let definitionGateways = definition.gateways else { return true }
    // At a gateway, the definition must name each of the filter's Gateways. A filter without `targetRefs` has all of them.
    if let gateways { return definitionGateways.isSuperset(of: filter.gateways ?? gateways) }
    // At other workloads, `targetRefs` name services, and the definition may leave out only those that the filter leaves out.
    let filterHasTargetRefs: Bool = filter.gateways != nil
    guard filterHasTargetRefs, let exemptFromFilter = filter.exemptServices else { return false }
    return definition.exemptServices?.isSubset(of: exemptFromFilter) ?? false
  }
}
