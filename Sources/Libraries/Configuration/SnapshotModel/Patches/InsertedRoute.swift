/// A route that a patch adds to virtual hosts. The other settings of the patch are for this route alone.
public struct InsertedRoute: PatchSettings {
  public enum Action: Hashable, Sendable {
    case respond(status: UInt16, body: [UInt8])
    case redirect(RedirectPolicy)
    /// - Parameter cluster: Istio's name, `outbound|80|v1|reviews.default.svc.cluster.local`.
    case forward(cluster: String, prefix: [UInt8]?, authority: [UInt8]?)
  }

  /// Where to insert the route. `before` and `after` are relative to the first route that the patch matches.
  public enum Place: Hashable, Sendable { case first, before, after, last }

  public var name: String
  public var match: RouteMatch
  public var action: Action
  public var place: Place
  /// Whether the route applies at workloads. They share route tables, so its response overrides the matched route instead of
  /// adding a route, as at gateways.
  public var isForWorkloads = false

  public init(_ name: String, _ match: RouteMatch, _ action: Action, at place: Place) {
    self.name = name
    self.match = match
    self.action = action
    self.place = place
  }

  /// The `RouteOrigin.kind` of inserted routes.
  public static let kind = "EnvoyFilter"
}

/// The response of an inserted route at a workload.
public struct InsertedResponse: Sendable {
  public let patch: String
  public let match: RouteMatch
  public let status: UInt16
  public let body: [UInt8]
  public let fields: [HeaderOperations.Field]

  init?(_ patch: RoutePatch) {
    guard let route = patch.effects[InsertedRoute.self], route.isForWorkloads,
      case .respond(let status, let body) = route.action
    else { return nil }
    self.patch = patch.id
    match = route.match
    self.status = status
    self.body = body
    fields = patch.effects[HeaderChanges.self]?.response.filter { $0.action != .remove }.map(\.field) ?? []
  }
}

extension WorkloadPatches {
  /// The route insertion patches in order. Isolated tenants' patches apply first, so that their routes never precede those of the
  /// root namespace.
  public var insertedRoutes: [RoutePatch] {
    let all = routes.filter { $0.effects[InsertedRoute.self] != nil }
    return all.filter { $0.scope.sparedNamespace != nil } + all.filter { $0.scope.sparedNamespace == nil }
  }
}
