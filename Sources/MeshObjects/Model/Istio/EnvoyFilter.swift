import SnapshotModel

/// Patches of Envoy's own configuration (`networking.istio.io` EnvoyFilter). Checked for form and kept.
public struct EnvoyFilter: Hashable, Sendable {
  /// Labels of the workloads; nil: every workload of the namespace.
  public var workloadSelector: [String: String]?
  public var targets: [PolicyTarget.Reference]
  public var priority: Int
  public var patches: [Patch]

  /// Whom a filter for limits of the mesh asks, by the name of its cluster.
  func service(of filter: RateLimitFilterPatch) -> CalledService? {
    let added = patches.lazy.compactMap(\.cluster).first { $0.name == filter.cluster }
    return added.map(\.service) ?? filter.service
  }

  public var target: PolicyTarget { PolicyTarget(matchLabels: workloadSelector, references: targets) }

  var isEnforced: Bool { patches.allSatisfy { $0.isEnforced(beside: patches) } }

  public struct Patch: Hashable, Sendable {
    public var applyTo: String
    public var context: String
    public var operation: String
    /// `name` of the patch's value, by which well-known filters are recognised.
    public var name: String
    /// Of a patch that sets a local rate limit.
    public var rateLimit: LocalRateLimit?

    /// Of a patch that adds the filter for limits of the whole mesh.
    public var limitFilter: RateLimitFilterPatch?
    /// Of one that says what requests are limited by.
    public var limitRule: RateLimitPolicy.RouteRule?
    /// Where a service is that such a filter names.
    public var cluster: EnvoyClusterPatch?
    /// Of a patch that adds a Lua script or an external processor.
    public var httpFilter: FilterBinding?

    var setsLimit: Bool { rateLimit != nil || limitFilter != nil || limitRule != nil }

    /// Sets a rate limit, adds a filter, or adds a cluster that another patch may call.
    fileprivate func isEnforced(beside others: [Patch]) -> Bool {
      if let cluster { return others.contains { $0.limitFilter?.cluster == cluster.name || $0.httpFilter != nil } }
      if httpFilter != nil { return true }
      if setsLimit { return context != "SIDECAR_OUTBOUND" && context != "WAYPOINT" }
      return name == LocalRateLimitPatch.filter && operation != "REMOVE"
    }
  }
}
