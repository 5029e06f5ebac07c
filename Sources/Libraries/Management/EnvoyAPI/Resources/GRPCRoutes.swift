import Primitives
import SnapshotModel
import Traffic

/// The routes of one target of a gRPC channel.
struct GRPCRoutes {
  let translation: Translation
  /// The channel target as the application wrote it, such as `reviews:9080`.
  let target: String

  /// Has no endpoints, so that calls fail at once.
  static let emptyCluster = "BlackHoleCluster"
  private static let totalWeight = 1_000_000.0
  /// Each condition on an absent header may double the routes.
  private static let absentHeadersMax = 6

  /// An unknown target has no routes: its calls fail at once, and work as soon as there is such a service.
  func configuration(in table: RouteTable) -> V3.RouteConfiguration {
    guard let host = virtualHost(in: table) else {
      translation.note("xds:///\(target) is no HTTP or gRPC port of a service that this workload sees: calls fail")
      return V3.RouteConfiguration(target, routes: [V3.Route(.everything, to: Self.emptyCluster)])
    }
    let routes = host.compiled.routes.flatMap { route in
      let action = action(of: route)
      return route.alternatives.flatMap { self.routes(for: $0, of: route, action) }
    }
    return V3.RouteConfiguration(target, routes: routes + [Self.failing(with: 404)])
  }

  private func virtualHost(in table: RouteTable) -> VirtualHost? {
    var host = target[...]
    var port: UInt16 = 80
    if let colon = target.lastIndex(of: ":"), let number = UInt16(target[target.index(after: colon)...]) {
      host = target[..<colon]
      port = number
    }
    guard let index = table.index(ofPort: port) else { return nil }
    let name = Array(host.lowercased().utf8)
    return table.virtualHost(for: name.span, onPort: index).map { table.ports[index].virtualHosts[$0] }
  }

  /// gRPC cannot match pseudo-headers, so their known values are checked here. Calls have no query or verified claims.
  private func routes(for written: RouteMatch, of route: Route, _ action: V3.Route) -> [V3.Route] {
    guard written.scheme?.holds(for: "http") ?? true, written.method?.holds(for: "POST") ?? true,
      written.authority?.holds(for: target) ?? true, written.queryParameters.isEmpty,
      written.headers.allSatisfy(\.claim.isEmpty)
    else { return [] }
    var matches = [
      V3.RouteMatch(RouteMatch(path: written.path, ignorePathCase: written.ignorePathCase, headers: written.headers))
    ]
    var action = action
    let absent = written.withoutHeaders.filter(\.claim.isEmpty)
    if absent.count > Self.absentHeadersMax {
      translation.note("\(route.place): more than \(Self.absentHeadersMax) withoutHeaders; its calls fail")
      action = Self.failing(with: 503)
    }
    for field in absent.prefix(Self.absentHeadersMax) { matches = matches.flatMap { Self.matches($0, without: field) } }
    return matches.map { match in
      action.match = match
      return action
    }
  }

  /// In gRPC an inverted match of a value fails for an absent header.
  private static func matches(_ match: V3.RouteMatch, without field: FieldMatch) -> [V3.RouteMatch] {
    let admitsAbsence = field.match != .present && !field.match.holds(for: "")
    return ([field] + (admitsAbsence ? [FieldMatch(name: field.name, match: .present)] : [])).map {
      var narrower = match
      narrower.headers.append(V3.HeaderMatcher($0, isInverted: true))
      return narrower
    }
  }

  private func action(of route: Route) -> V3.Route {
    if route.hasAuthorizers {
      translation.note("\(route.place): gRPC cannot ask an external authorizer; its calls are denied")
      return Self.failing(with: 403)
    }
    switch route.action {
    case .redirect(let redirect): return Self.failing(with: redirect.status)
    case .directResponse(let status, _): return Self.failing(with: status)
    case .forward(let destinations):
      noteIgnoredFields(of: route)
      var message = V3.Route()
      message.route.weightedClusters.clusters = clusters(destinations)
      message.route.maxStreamDuration.maxStreamDuration = route.timeout
      message.route.hashPolicy = V3.HashPolicy.policies(of: route, translation.snapshot)
      if let retries = V3.RetryPolicy(retrying: route.retry) { message.route.retryPolicy = retries }
      if let fault = route.fault { message.typedPerFilterConfig = [V3.HTTPFault.filterName: V3.HTTPFault(fault).packed] }
      return message
    }
  }

  private func noteIgnoredFields(of route: Route) {
    let edits =
      [route.requestHeaders, route.responseHeaders] + route.destinations.flatMap { [$0.requestHeaders, $0.responseHeaders] }
    if edits.allSatisfy(\.isEmpty), route.rewrite == nil, route.mirrors.isEmpty, route.session == nil { return }
    translation.note("\(route.place): gRPC routes without header changes, rewrites, mirrors and sessions")
  }

  private func clusters(_ destinations: [WeightedDestination]) -> [V3.ClusterWeight] {
    let total = destinations.reduce(0.0) { $0 + Double(max(1, $1.weight)) }
    var shares: [String: Double] = [:]
    for destination in destinations {
      let share = Double(max(1, destination.weight)) / total
      guard let index = destination.cluster else {
        shares[Self.emptyCluster, default: 0] += share
        continue
      }
      for (layer, part) in GRPCCluster(translation.snapshot.clusters[index], translation.snapshot).layerShares.enumerated() {
        shares[translation.use(index, as: .proxyless(layer: layer)), default: 0] += share * part
      }
    }
    return shares.sorted { $0.key < $1.key }.map { name, share in
      V3.ClusterWeight {
        $0.name = name
        $0.weight = max(1, Int(share * Self.totalWeight))
      }
    }
  }

  /// gRPC has no direct responses; an injected abort ends calls with the same status.
  private static func failing(with status: UInt16) -> V3.Route {
    let fault = FaultPolicy(delayDuration: nil, delayPartsPerMillion: 0, abort: .http(status), abortPartsPerMillion: 1_000_000)
    var route = V3.Route(.everything, to: emptyCluster)
    route.typedPerFilterConfig = [V3.HTTPFault.filterName: V3.HTTPFault(fault).packed]
    return route
  }
}

extension StringMatch {
  fileprivate func holds(for text: String) -> Bool {
    switch self {
    case .exact(let value): text.utf8.elementsEqual(value)
    case .prefix(let value): text.utf8.starts(with: value)
    case .regex(let pattern): pattern.matches(Array(text.utf8))
    case .present: true
    }
  }
}
