/// A route that a patch adds to virtual hosts. The other settings of the patch are for this route alone.
public struct InsertedRoute: PatchSettings {
  public enum Action: Hashable, Sendable {
    case respond(status: UInt16, body: [UInt8])
    case redirect(RedirectPolicy)
    /// - Parameter cluster: Istio's name, `outbound|80|v1|reviews.default.svc.cluster.local`.
    case forward(cluster: String, prefix: [UInt8]?, authority: [UInt8]?)
  }

  /// Beside the first route that the patch's `match` names.
  public enum Place: Hashable, Sendable { case first, before, after, last }

  public var name: String
  public var match: RouteMatch
  public var action: Action
  public var place: Place
  /// Workloads share their route tables, so they answer in the place of the route that a request has. Gateways get a real route.
  public var isForWorkloads = false

  public init(_ name: String, _ match: RouteMatch, _ action: Action, at place: Place) {
    self.name = name
    self.match = match
    self.action = action
    self.place = place
  }

  /// The `RouteOrigin.kind` of such routes.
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
  /// In the order of their insertion. Those of isolated tenants come first, so that none stands before one of the root namespace.
  public var insertedRoutes: [RoutePatch] {
    let all = routes.filter { $0.effects[InsertedRoute.self] != nil }
    return all.filter { $0.scope.sparedNamespace != nil } + all.filter { $0.scope.sparedNamespace == nil }
  }
}
