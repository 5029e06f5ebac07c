import SnapshotModel

/// Patches of Envoy's own configuration (`networking.istio.io` EnvoyFilter), as `PatchTranslation` has read them.
public struct EnvoyFilter: Hashable, Sendable {
  /// Labels of the workloads; nil: every workload of the namespace.
  public var workloadSelector: [String: String]?
  public var targets: [PolicyTarget.Reference]
  public var priority: Int
  public var patches: [Patch]

  public var target: PolicyTarget { PolicyTarget(matchLabels: workloadSelector, references: targets) }

  public enum Target: String, CaseIterable, Sendable {
    case listener = "LISTENER"
    case filterChain = "FILTER_CHAIN"
    case networkFilter = "NETWORK_FILTER"
    case httpFilter = "HTTP_FILTER"
    case routeConfiguration = "ROUTE_CONFIGURATION"
    case virtualHost = "VIRTUAL_HOST"
    case httpRoute = "HTTP_ROUTE"
    case cluster = "CLUSTER"
    case extensionConfig = "EXTENSION_CONFIG"
    case bootstrap = "BOOTSTRAP"
    case listenerFilter = "LISTENER_FILTER"
  }

  public enum Operation: String, CaseIterable, Sendable {
    case merge = "MERGE"
    case add = "ADD"
    case remove = "REMOVE"
    case insertBefore = "INSERT_BEFORE"
    case insertAfter = "INSERT_AFTER"
    case insertFirst = "INSERT_FIRST"
    case replace = "REPLACE"
    case mergeAndReplaceList = "MERGE_AND_REPLACE_LIST"

    public var merges: Bool { self == .merge || self == .mergeAndReplaceList }
  }

  public enum FilterClass: String, CaseIterable, Sendable {
    case unspecified = "UNSPECIFIED"
    case authentication = "AUTHN"
    case authorization = "AUTHZ"
    case stats = "STATS"
  }

  public struct Patch: Hashable, Sendable {
    public var applyTo = Target.listener
    public var operation = Operation.merge
    public var filterClass = FilterClass.unspecified
    public var match = PatchMatch()
    public var proxy: ProxyMatch?
    /// The network filter and the HTTP filter in `match`, with deprecated Envoy names replaced by current ones.
    public var filter: String?
    public var subFilter: String?
    /// `name` of the patch's value.
    public var name = ""
    /// The filter runs only on routes that switch it on.
    public var isDisabled = false
    public var effects = PatchEffects()
    /// The keywords for looking up `NativeAdvice`: the filter's package and the field names in the patch's value.
    var words: [String] = []

    /// Whether the patch brings a whole HTTP filter, or the definition of one, rather than changing or removing a filter.
    var addsFilter: Bool { [.httpFilter, .extensionConfig].contains(applyTo) && operation != .remove && !operation.merges }

    /// Whether the patch carries settings for routes, at any `level`.
    var setsUpRoutes: Bool { level != nil }

    var insertsRoute: Bool { applyTo == .httpRoute && [.add, .insertFirst, .insertBefore, .insertAfter].contains(operation) }

    /// Whether the patch's settings are for a route, a virtual host or a whole route configuration. It is nil unless the patch
    /// merges settings into one of these, or inserts a route with its settings.
    public var level: RoutePatch.Level? {
      guard operation.merges || insertsRoute else { return nil }
      return [.httpRoute: .route, .virtualHost: .virtualHost, .routeConfiguration: .configuration][applyTo]
    }

    /// Where the patch changes the HTTP filter chain; nil if it does not add, replace or remove an HTTP filter.
    ///
    /// `subFilter` names the filter that the operation refers to. Without it, an insertion goes to the start or the end of the
    /// chain. `.last` still lies before the router: Istio would put such a filter after the router, where none is allowed.
    public var placement: FilterPatch.Placement? {
      guard applyTo == .httpFilter else { return nil }
      return switch operation {
      case .insertFirst: .first
      case .insertBefore: subFilter.map { .before($0) } ?? .first
      case .insertAfter: subFilter.map { .after($0) } ?? .last
      case .add: filterClass == .authentication ? .before(IstioFilters.rbac) : .last
      case .replace: subFilter.map { .replacing($0) }
      case .remove: subFilter.map { .removing($0) }
      case .merge, .mergeAndReplaceList: nil
      }
    }
  }

  /// The authorization and rate limit services that this EnvoyFilter refers to.
  var askedServices: [CalledService] {
    // Patches may refer to each other's clusters. All come from this one object, so any common namespace will do.
    let placed = patches.map { PatchDefinitions.Placed($0, of: "") }
    let definitions = PatchDefinitions(placed, rootNamespace: "")
    return placed.compactMap { definitions.effects(of: $0).askedService }
  }
}
