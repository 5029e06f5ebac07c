/// The filters and settings of one route after all patches, as Envoy would have them.
public struct PatchedRoute: Sendable {
  /// Identifies where in a workload's proxy a request is handled.
  public struct Place: Sendable {
    public var site: PatchSite
    /// nil where no route matches.
    public var names: RouteNames?
    /// The Gateways that the request passes through, as `namespace/name`.
    public var gateways: [String] = []
    /// The service that an inbound request is addressed to, as an index into `MeshSnapshot.services`.
    public var service: Int?

    public init(_ site: PatchSite, _ names: RouteNames?) {
      self.site = site
      self.names = names
    }

    public init(inbound port: UInt16, isTLS: Bool) {
      self.init(PatchSite(inbound: port, isTLS: isTLS), RouteNames(inbound: port))
    }
  }

  public struct Filter: Sendable {
    /// The ID of the patch or plug-in that inserted the filter.
    public let id: String
    public let name: String
    public let phase: FilterPhase
    public let effects: PatchEffects
    public fileprivate(set) var isEnabled: Bool
    /// Its entries in `typed_per_filter_config`, the most specific first.
    public fileprivate(set) var overrides: [Override] = []

    /// The most specific settings of the route that have this type.
    public func override<Settings: PatchSettings>(_ type: Settings.Type) -> Settings? {
      overrides.lazy.compactMap { $0.effects[type] }.first
    }
  }

  public struct Override: Sendable {
    public let patch: String
    /// The route, virtual host or route configuration with this override. In Envoy each has its own copy and counters.
    public let owner: String
    public let effects: PatchEffects
  }

  public let site: PatchSite
  /// The filters in request order, including those that the route disables.
  public private(set) var filters: [Filter] = []
  /// The header changes of the route, virtual host and route configuration.
  public private(set) var headers = HeaderChanges()
  public private(set) var timeout: Duration?
  /// The responses of inserted routes at a workload. The first that matches replaces this route.
  public private(set) var responses: [InsertedResponse] = []
  private var routeRetries: [RetryPatch] = []
  private var hostRetries: [RetryPatch] = []
  private var routeDescriptors: [RouteDescriptors] = []
  private var hostDescriptors: [RouteDescriptors] = []
  /// Whether the root namespace's rate limit rules for the host still apply beside a tenant's rules for the route.
  private var keepsHostDescriptors = false
  private(set) var routeMetadata: [ScriptMetadata] = []
  private(set) var hostMetadata: [ScriptMetadata] = []

  /// - Parameter plugins: the filters of the WasmPlugins and TrafficExtensions that apply at `place`, in their order.
  public init(_ patches: WorkloadPatches, at place: Place, plugins: [FilterBinding] = []) {
    var place = place
    if place.site.context != .outbound { place.site.servicePorts = patches.servicePorts[place.site.port] ?? [] }
    site = place.site
    // `levels` has the patches of each `RoutePatch.Level`, the most specific first.
    let levels = RoutePatch.Level.allCases.map { level in patches.routes.filter { $0.level == level && $0.holds(at: place) } }
    let (routeLevel, hostLevel) = (0, 1)
    func settings<Settings: PatchSettings>(_ level: Int) -> [Settings] {
      levels[level].compactMap { $0.effects[Settings.self] }
    }
    routeRetries = settings(routeLevel)
    hostRetries = settings(hostLevel)
    routeDescriptors = settings(routeLevel)
    hostDescriptors = settings(hostLevel)
    routeMetadata = settings(routeLevel)
    hostMetadata = settings(hostLevel)
    let descriptorPatches = levels.map { $0.filter { $0.effects[RouteDescriptors.self] != nil } }
    keepsHostDescriptors = descriptorPatches[hostLevel].contains { host in
      !descriptorPatches[routeLevel].isEmpty && descriptorPatches[routeLevel].allSatisfy { $0.scope.spares(host.id) }
    }
    timeout = (settings(routeLevel) as [RouteTimeout]).last?.duration
    merge(headers: levels.indices.map { settings($0) })
    if site.context != .gateway, let names = place.names {
      let inserted = patches.insertedRoutes.filter {
        $0.scope.covers(place) && $0.scope.match.holds(for: names, at: place.site)
      }
      // Each of these routes is inserted at the front, so the last patch's route is tried first.
      responses = inserted.reversed().compactMap(InsertedResponse.init)
    }
    var list = FilterList(plugins)
    for patch in patches.filters where patch.scope.covers(place) && patch.scope.match.holds(at: place.site) {
      list.apply(patch)
    }
    filters = list.inserted
    for index in filters.indices { configure(index, by: levels, at: place) }
  }

  /// Concatenates the header changes in the order of application, in which the last change wins. That is the route
  /// configuration's, unless it asks for the reverse. Within a level, removals come first.
  private mutating func merge(headers levels: [[HeaderChanges]]) {
    let configurationLevel: Int = 2
    let mostSpecificWins = levels[configurationLevel].contains(where: \.mostSpecificWins)
    for level in mostSpecificWins ? levels.reversed() : levels {
      func ordered(_ all: [HeaderChange]) -> [HeaderChange] {
        all.filter { $0.action == .remove } + all.filter { $0.action != .remove }
      }
      headers.request += ordered(level.flatMap(\.request))
      headers.response += ordered(level.flatMap(\.response))
    }
  }

  /// Applies a filter's per-route configuration. Later patches win; the most specific entry enables or disables it.
  private mutating func configure(_ index: Int, by levels: [[RoutePatch]], at place: Place) {
    let filter = filters[index]
    let entriesByLevel: [[(patch: RoutePatch, entry: FilterOverride)]] = levels.map { level in
      level.flatMap { patch in patch.overrides.filter { $0.filter == filter.name }.map { (patch: patch, entry: $0) } }
    }
    // A tenant may configure a root namespace filter only if the filter would otherwise do nothing on this route.
    let needsSettings: Bool = !filter.isEnabled || filter.effects[UnconfiguredFilter.self] != nil
    let tenantsMayConfigure: Bool = needsSettings && entriesByLevel.joined().allSatisfy { $0.patch.scope.spares(filter.id) }
    // Go from the least specific level to the most specific, so that the latter sets `isEnabled` last.
    for entries in entriesByLevel.reversed() {
      guard let (patch, entry) = entries.last(where: { tenantsMayConfigure || !$0.patch.scope.spares(filter.id) }) else {
        continue
      }
      let parts = [place.site.routeConfigurationNames[0], place.names?.virtualHost ?? "", place.names?.identity ?? ""]
      let depth =
        switch patch.level {
        case .route: 3
        case .virtualHost: 2
        default: 1
        }
      let owner = parts.prefix(depth).joined(separator: " ")
      filters[index].isEnabled = !entry.isDisabled
      filters[index].overrides.insert(Override(patch: patch.id, owner: owner, effects: entry.effects), at: 0)
    }
  }

  public var changesRetries: Bool { !routeRetries.isEmpty || !hostRetries.isEmpty }

  /// Returns the patched retry policy. A virtual host's policy applies only to routes without their own.
  public func retry(over written: RetryPolicy?) -> RetryPolicy? {
    let patches = written == nil && routeRetries.isEmpty ? hostRetries : routeRetries
    return patches.reduce(written) { $1.merged(into: $0) }
  }

  private func descriptors(stage: Int, _ hostRules: HostRules) -> [RateLimitDescriptorRule] {
    let own = routeDescriptors.flatMap(\.rules)
    let includesHost =
      keepsHostDescriptors || hostRules == .include || routeDescriptors.contains(where: \.includesVirtualHost)
      || (hostRules == .override && own.isEmpty)
    return (own + (includesHost ? hostDescriptors.flatMap(\.rules) : [])).filter { $0.stage == stage }
  }

  // MARK: The settings of a filter on this route

  public func code(of filter: Filter) -> ExtensionFilter? {
    guard let scripts = filter.effects[LuaScripts.self] else { return filter.effects[ExtensionFilter.self] }
    let chosen = filter.overrides.first?.effects
    if let name = chosen?[LuaScripts.Choice.self]?.name { return scripts.named[name] }
    return chosen?[ExtensionFilter.self] ?? scripts.usual
  }

  /// The filter's authorizer with the route's check settings merged in. The most specific settings win.
  public func authorizer(of filter: Filter) -> InsertedAuthorizer? {
    guard var inserted = filter.effects[InsertedAuthorizer.self] else { return nil }
    for check in filter.overrides.reversed().compactMap({ $0.effects[InsertedAuthorizer.Check.self] }) {
      inserted.authorizer.context.merge(check.context) { $1 }
      inserted.authorizer.body = check.omitsBody ? nil : check.body ?? filter.effects[InsertedAuthorizer.self]?.authorizer.body
    }
    return inserted
  }

  /// The filter's effective local rate limit, with its patch and the owner of its buckets.
  public func localLimit(of filter: Filter) -> (limit: LocalRateLimit, patch: String, owner: String)? {
    if let override = filter.overrides.first, let limit = override.effects[LocalRateLimit.self] {
      return (limit, override.patch, override.owner)
    }
    return filter.effects[LocalRateLimit.self].map { ($0, filter.id, site.context == .outbound ? "outbound \(site.port)" : "") }
  }

  public func descriptors(for limit: LocalRateLimit) -> [RateLimitDescriptorRule] {
    if limit.descriptors.isEmpty { return [] }
    return limit.rules.isEmpty ? descriptors(stage: limit.stage, limit.hostRules) : limit.rules
  }

  /// The filter's global rate limit with this route's descriptor rules; nil if there are none.
  public func globalLimit(of filter: Filter) -> RateLimitPolicy? {
    guard var policy = filter.effects[RateLimitPolicy.self] else { return nil }
    let own = filter.override(RouteRateLimit.self) ?? RouteRateLimit()
    if !own.rules.isEmpty {
      policy.rules = own.rules
    } else if policy.rules.isEmpty {
      policy.rules = descriptors(stage: policy.filter.stage, own.hostRules)
    }
    return policy.rules.isEmpty ? nil : policy
  }

  public var globalLimits: [RateLimitPolicy] { filters.filter(\.isEnabled).compactMap(globalLimit) }

  /// The filter's own header mutations, followed by those of its per-route overrides.
  public func mutations(of filter: Filter) -> HeaderChanges {
    var mutations = filter.effects[HeaderChanges.self] ?? HeaderChanges()
    let own = filter.overrides.compactMap { $0.effects[HeaderChanges.self] }
    for later in mutations.mostSpecificWins ? own.reversed() : own { mutations.append(later) }
    return mutations
  }
}

extension RoutePatch {
  fileprivate func holds(at place: PatchedRoute.Place) -> Bool {
    guard let names = place.names, scope.covers(place) else { return false }
    // Istio applies MERGE patches before it inserts routes, so they do not affect inserted routes.
    if level == .route, names.patch != nil || effects[InsertedRoute.self] != nil { return names.patch == id }
    return switch level {
    case .route: scope.match.holds(for: names, at: place.site)
    case .virtualHost: scope.match.holds(forVirtualHostOf: names, at: place.site)
    case .configuration: scope.match.holds(at: place.site)
    }
  }
}

/// A model of Istio's HTTP filter chain, to which the patches are applied.
private struct FilterList {
  private struct Item {
    let name: String
    let phase: FilterPhase
    /// The inserted filter; nil for one of Istio's built-in filters.
    var filter: PatchedRoute.Filter?
  }

  private var items = IstioFilters.all.map { Item(name: $0.name, phase: $0.phase) }

  init(_ plugins: [FilterBinding]) {
    for plugin in plugins {
      // `WasmPlugin default/auth` is Istio's `extensions.istio.io/wasmplugin/default.auth`.
      let path = plugin.filter.name.lowercased().map { character -> Character in
        switch character {
        case " ": "/"
        case "/": "."
        default: character
        }
      }
      let filter = PatchedRoute.Filter(
        id: plugin.filter.name, name: "extensions.istio.io/\(String(path))", phase: plugin.phase,
        effects: PatchEffects([plugin.filter]), isEnabled: true)
      // A plug-in goes before Istio's last filter of its phase, or, after the policies, before Istio's first filter there.
      let step =
        plugin.phase == .admitted
        ? items.firstIndex { $0.filter == nil && $0.phase == .admitted } : items.lastIndex { $0.phase == plugin.phase }
      items.insert(Item(name: filter.name, phase: plugin.phase, filter: filter), at: step ?? 0)
    }
  }

  var inserted: [PatchedRoute.Filter] { items.compactMap(\.filter) }

  /// A patch whose anchor filter is missing changes nothing, unless its filter may restrict access: that goes last, where it
  /// cannot alter what policies see. Istio's own filters are never removed, since the proxy always runs those steps.
  mutating func apply(_ patch: FilterPatch) {
    let name = patch.placement.neighbour
    let found = items.firstIndex { $0.name == name && $0.filter != nil } ?? items.firstIndex { $0.name == name }
    func isRemovable(_ item: Item) -> Bool { item.filter.map { !patch.scope.spares($0.id) } ?? false }
    switch (patch.placement, found) {
    case (.first, _): insert(patch, at: 0)
    case (.before, let index?): insert(patch, at: index)
    case (.after, let index?): insert(patch, at: min(index + 1, items.count - 1))
    case (.replacing, let index?):
      if isRemovable(items[index]) { items.remove(at: index) }
      insert(patch, at: index)
    case (.removing, _): items.removeAll { $0.name == name && isRemovable($0) }
    case (_, nil): if patch.effects.mayGuard { insert(patch, at: items.count - 1) }
    }
  }

  private mutating func insert(_ patch: FilterPatch, at index: Int) {
    let phase = items[index].phase
    let filter = PatchedRoute.Filter(
      id: patch.id, name: patch.name, phase: phase, effects: patch.effects, isEnabled: !patch.isDisabled)
    items.insert(Item(name: patch.name, phase: phase, filter: filter), at: index)
  }
}
