import Primitives

extension ExtensionFilter: PatchSettings {}
extension LocalRateLimit: PatchSettings {}
extension RateLimitPolicy: PatchSettings {}

/// A filter that does nothing until a route gives it settings.
public struct UnconfiguredFilter: PatchSettings {
  public init() {}
}

/// A filter whose settings are the `EXTENSION_CONFIG` of its name. While there is none, requests get 500, as in Envoy.
public struct DiscoveredFilter: PatchSettings {
  public init() {}
}

public struct GRPCWebTranslation: PatchSettings {
  public init() {}
}

/// The scripts of Envoy's `lua` filter.
public struct LuaScripts: PatchSettings {
  /// The default script, for routes that name no other.
  public var usual: ExtensionFilter?
  public var named: [String: ExtensionFilter]

  public init(usual: ExtensionFilter?, named: [String: ExtensionFilter]) {
    self.usual = usual
    self.named = named
  }

  /// The script that a route selects.
  public struct Choice: PatchSettings {
    public let name: String
    public init(_ name: String) { self.name = name }
  }
}

/// Envoy's `ext_authz` filter.
public struct InsertedAuthorizer: PatchSettings {
  public var authorizer: ExternalAuthorizer
  /// The name of the authorizer's cluster, which another patch may add.
  public var cluster: String

  public init(_ authorizer: ExternalAuthorizer, cluster: String) {
    self.authorizer = authorizer
    self.cluster = cluster
  }

  /// The per-route `ext_authz` settings.
  public struct Check: PatchSettings {
    public var context: [String: String] = [:]
    public var omitsBody = false
    public var body: ExternalAuthorizer.Body?
    public init() {}
  }
}

public struct HeaderChange: Hashable, Sendable {
  /// Envoy's `append_action`, and the removal.
  public enum Action: Hashable, Sendable { case append, addIfAbsent, overwrite, overwriteIfPresent, remove }

  public var field: HeaderOperations.Field
  public var action: Action
  public var keepsEmptyValue = false

  public init(_ action: Action, _ field: HeaderOperations.Field) {
    self.action = action
    self.field = field
  }
}

/// The changes of headers by a route, a virtual host, a route configuration or the filter `header_mutation`.
public struct HeaderChanges: PatchSettings {
  public var request: [HeaderChange] = []
  public var response: [HeaderChange] = []
  /// Whether a route's header changes override those of the route configuration, rather than the reverse.
  public var mostSpecificWins = false

  public init() {}

  mutating func append(_ later: HeaderChanges) {
    request += later.request
    response += later.response
  }
}

public struct RouteTimeout: PatchSettings {
  /// Zero: no limit.
  public let duration: Duration
  public init(_ duration: Duration) { self.duration = duration }
}

/// The fields of Envoy's `retry_policy` that a patch sets.
public struct RetryPatch: PatchSettings {
  public var conditions: RetryConditions?
  public var attempts: Int?
  public var perTryTimeout: Duration?
  public var backoff: Duration?
  public var statusCodes: [UInt16] = []
  public var avoidsPreviousHosts = false

  public init() {}

  func merged(into policy: RetryPolicy?) -> RetryPolicy {
    var policy = policy ?? RetryPolicy(attempts: 1, conditions: [], avoidPreviousHosts: false)
    policy.conditions = conditions ?? policy.conditions
    if conditions != nil { policy.implied = [] }
    policy.attempts = attempts ?? policy.attempts
    policy.perTryTimeout = perTryTimeout ?? policy.perTryTimeout
    policy.backoff = backoff ?? policy.backoff
    policy.statusCodes = Set(policy.statusCodes + statusCodes).sorted()
    if avoidsPreviousHosts { policy.avoidPreviousHosts = true }
    return policy
  }
}

/// `rate_limits` of a route or virtual host.
public struct RouteDescriptors: PatchSettings {
  public var rules: [RateLimitDescriptorRule]
  public var includesVirtualHost = false

  public init(_ rules: [RateLimitDescriptorRule]) { self.rules = rules }
}

/// The settings of a route for the filter `ratelimit`.
public struct RouteRateLimit: PatchSettings {
  public var hostRules = HostRules.override
  /// Descriptor rules that replace those of the route and the virtual host.
  public var rules: [RateLimitDescriptorRule] = []

  public init() {}
}

extension PatchEffects {
  /// Whether the filter may reject callers, and so must run even if the filter it is inserted next to is absent.
  public var mayGuard: Bool {
    all.contains { $0 is InsertedAuthorizer || $0 is LuaScripts || $0 is ExtensionFilter || $0 is DiscoveredFilter }
  }

  /// The service that an authorizer or rate limit filter calls.
  public var askedService: CalledService? {
    self[InsertedAuthorizer.self]?.authorizer.service ?? self[RateLimitPolicy.self]?.service
  }

  /// Scripts, plug-ins and external processors.
  public var code: [ExtensionFilter] {
    all.flatMap { settings -> [ExtensionFilter] in
      switch settings {
      case let filter as ExtensionFilter: [filter]
      case let scripts as LuaScripts: [scripts.usual].compactMap(\.self) + scripts.named.sorted { $0.key < $1.key }.map(\.value)
      case let override as FilterOverride: override.effects.code
      default: []
      }
    }
  }

  /// Returns a copy in which each script or plug-in has a mesh-wide unique name based on the patch.
  public func namingCode(after patch: String) -> PatchEffects {
    replacingCode { filter, place in
      var filter = filter
      filter.name = patch + place
      return filter
    }
  }

  /// Returns a copy in which each script, plug-in and external processor is replaced.
  ///
  /// - Parameter replacement: gets the filter, and a name suffix that distinguishes it from the other filters of this patch.
  public func replacingCode(by replacement: (ExtensionFilter, _ place: String) -> ExtensionFilter) -> PatchEffects {
    replacingCode(at: "", by: replacement)
  }

  private func replacingCode(at place: String, by replacement: (ExtensionFilter, String) -> ExtensionFilter) -> PatchEffects {
    PatchEffects(
      all.map { settings -> any PatchSettings in
        switch settings {
        case let filter as ExtensionFilter: return replacement(filter, place)
        case var scripts as LuaScripts:
          scripts.usual = scripts.usual.map { replacement($0, place) }
          for (name, script) in scripts.named { scripts.named[name] = replacement(script, "\(place) \(name)") }
          return scripts
        case var override as FilterOverride:
          override.effects = override.effects.replacingCode(at: "\(place) \(override.filter)", by: replacement)
          return override
        default: return settings
        }
      })
  }
}
