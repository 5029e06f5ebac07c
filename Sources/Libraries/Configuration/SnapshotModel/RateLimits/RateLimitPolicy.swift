/// The limits that requests to a workload, or through a gateway, meet for the whole mesh (Envoy, the `ratelimit` filter).
public struct RateLimitPolicy: Sendable, Hashable {
  public var filter: RateLimitFilter
  /// The filter's own; where it has none, `PatchedRoute` fills in those of a route.
  public var rules: [RateLimitDescriptorRule]
  /// The service that keeps the limits, as long as it has instances; nil: the mesh does.
  public var service: CalledService?
  /// The name by which a patch may add that service.
  public var cluster = ""
  /// The limits that the mesh itself keeps; nil: no ConfigMap has them.
  public var limits: RateLimitDomain?

  public init(
    filter: RateLimitFilter, rules: [RateLimitDescriptorRule], service: CalledService? = nil, limits: RateLimitDomain? = nil
  ) {
    self.filter = filter
    self.rules = rules
    self.service = service
    self.limits = limits
  }
}

/// Makes one descriptor of a request; without an entry from each action there is none.
public struct RateLimitDescriptorRule: Sendable, Hashable {
  public var actions: [RateLimitAction]
  /// Only a filter of the same stage looks at it.
  public var stage: Int
  public init(actions: [RateLimitAction], stage: Int = 0) {
    self.actions = actions
    self.stage = stage
  }
}

/// Whether the rules of a virtual host count beside those of its route (Envoy, `vh_rate_limits`).
public enum HostRules: String, CaseIterable, Sendable {
  /// Only where the route has none.
  case override = "OVERRIDE"
  case include = "INCLUDE"
  case ignore = "IGNORE"
}
