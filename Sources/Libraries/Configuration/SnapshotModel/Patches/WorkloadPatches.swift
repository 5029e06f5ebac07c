/// The patches of the HTTP filters and routes of one workload's proxy, in the order in which Istio applies them.
///
/// They are not compiled into route tables, which workloads share: `PatchedRoute` applies them when a route is first used.
public struct WorkloadPatches: Hashable, Sendable {
  public var filters: [FilterPatch]
  public var routes: [RoutePatch]
  /// The ports of Services, by the workload's port that they lead to.
  public var servicePorts: [UInt16: [UInt16]] = [:]

  public init(filters: [FilterPatch] = [], routes: [RoutePatch] = []) {
    self.filters = filters
    self.routes = routes
  }

  public func concern(_ context: PatchMatch.Context) -> Bool {
    filters.contains { $0.scope.match.holds(in: context) } || routes.contains { $0.scope.match.holds(in: context) }
  }

  /// Authorizers and rate-limit services.
  public var askedServices: [CalledService] { filters.compactMap(\.effects.askedService) }

  /// Turns the filters that call this service into no-ops, keeping their position in the list.
  public mutating func stopAsking(_ service: CalledService) {
    for index in filters.indices where filters[index].effects.askedService == service {
      filters[index].effects = PatchEffects()
    }
  }

  /// The local rate limits, each with the patch that has it.
  public var localLimits: [(patch: String, limit: LocalRateLimit)] {
    let all = filters.map { ($0.id, $0.effects) } + routes.flatMap { patch in patch.overrides.map { (patch.id, $0.effects) } }
    return all.compactMap { id, effects in effects[LocalRateLimit.self].map { (id, $0) } }
  }
}

/// The traffic of a selected workload that a patch is for.
public struct PatchScope: Hashable, Sendable {
  public var match: PatchMatch
  /// The Gateways (`namespace/name`) that `targetRefs` select; nil without references.
  public var gateways: Set<String>?
  /// The workload's services that `targetRefs` do not select, as indices into `MeshSnapshot.services`; nil if they select none.
  public var exemptServices: Set<Int>? = []
  /// For an isolated tenant's patch, the root namespace, whose filters the patch must not change.
  public var sparedNamespace: String?

  public init(_ match: PatchMatch = PatchMatch()) { self.match = match }

  /// Whether the patch must leave a filter or patch alone, because its `id` (`Kind namespace/…`) is in `sparedNamespace`.
  func spares(_ id: String) -> Bool { sparedNamespace.map { id.contains(" \($0)/") } ?? false }

  /// Whether `targetRefs` select the request: an inbound one by its service, and any other by the Gateways that it passes.
  func covers(_ place: PatchedRoute.Place) -> Bool {
    guard place.site.context == .inbound else {
      guard let gateways else { return true }
      return !gateways.isDisjoint(with: place.gateways)
    }
    guard let exemptServices else { return false }
    guard let service = place.service else { return true }
    return !exemptServices.contains(service)
  }
}

/// A change of the list of HTTP filters.
public struct FilterPatch: Hashable, Sendable {
  /// Where the patch changes the filter chain. The associated names refer to existing filters.
  public enum Placement: Hashable, Sendable {
    case first
    case before(String)
    case after(String)
    case replacing(String)
    case removing(String)

    public static let last = Placement.before(IstioFilters.router)

    public var neighbour: String? {
      switch self {
      case .first: nil
      case .before(let name), .after(let name), .replacing(let name), .removing(let name): name
      }
    }
  }

  /// `EnvoyFilter default/login[0]`.
  public var id: String
  public var name: String
  public var placement: Placement
  public var scope: PatchScope
  /// It runs only on routes that have settings for it.
  public var isDisabled = false
  /// Empty for an unsupported filter, which stays in the chain as an anchor for other patches.
  public var effects: PatchEffects

  public init(id: String, name: String, _ placement: Placement, in scope: PatchScope = PatchScope(), _ effects: PatchEffects) {
    self.id = id
    self.name = name
    self.placement = placement
    self.scope = scope
    self.effects = effects
  }
}

/// Settings that are merged into routes, virtual hosts or route configurations.
public struct RoutePatch: Hashable, Sendable {
  /// The most specific first.
  public enum Level: CaseIterable, Sendable { case route, virtualHost, configuration }

  public var id: String
  public var level: Level
  public var scope: PatchScope
  public var effects: PatchEffects

  public init(id: String, _ level: Level, in scope: PatchScope = PatchScope(), _ effects: PatchEffects) {
    self.id = id
    self.level = level
    self.scope = scope
    self.effects = effects
  }

  public var overrides: [FilterOverride] { effects.all.compactMap { $0 as? FilterOverride } }
}

/// The HTTP filters that Istio gives every listener. Here they only mark places: the proxy's own steps do their work.
public enum IstioFilters {
  public static let rbac = "envoy.filters.http.rbac"
  static let router = "envoy.filters.http.router"

  /// Istio's filters, each with the phase in which a filter inserted before it runs.
  static let all: [(name: String, phase: FilterPhase)] =
    [
      ("istio.metadata_exchange", .first), ("envoy.filters.http.ext_authz", .first),
      ("envoy.filters.http.jwt_authn", .authentication), ("istio_authn", .authorization), (rbac, .authorization),
    ] + afterPolicies.map { ($0, .admitted) }

  private static let afterPolicies = [
    "envoy.filters.http.grpc_web", "envoy.filters.http.grpc_stats", "istio.alpn", "envoy.filters.http.fault",
    "envoy.filters.http.cors", "istio.stats", router,
  ]

  public static func has(_ name: String) -> Bool { all.contains { $0.name == name } }
}
