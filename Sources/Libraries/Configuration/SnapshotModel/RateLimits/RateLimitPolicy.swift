/// The global rate limits on requests to a workload or through a gateway (Envoy, the `ratelimit` filter).
public struct RateLimitPolicy: Sendable, Hashable {
  public var filter: RateLimitFilter
  /// The filter's own descriptor rules; if it has none, `PatchedRoute` fills in the route's.
  public var rules: [RateLimitDescriptorRule]
  /// The external rate limit service, used while it has instances; nil if the mesh enforces the limits itself.
  public var service: CalledService?
  /// The name of that service's cluster, which another patch may add.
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

/// Builds one rate limit descriptor from a request, provided that every action yields an entry.
public struct RateLimitDescriptorRule: Sendable, Hashable {
  public var actions: [RateLimitAction]
  /// The rule applies only to rate limit filters with the same stage.
  public var stage: Int
  public init(actions: [RateLimitAction], stage: Int = 0) {
    self.actions = actions
    self.stage = stage
  }
}

/// Whether the rules of a virtual host count beside those of its route (Envoy, `vh_rate_limits`).
public enum HostRules: String, CaseIterable, Sendable {
  /// The virtual host's rules apply only if the route has none.
  case override = "OVERRIDE"
  case include = "INCLUDE"
  case ignore = "IGNORE"
}
