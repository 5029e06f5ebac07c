import SnapshotModel

/// A TCP listener of this node's gateways with its routes, in the order in which they are tried.
struct GatewayListenerView: Encodable {
  struct RouteRow: Encodable {
    var hosts: [String]
    var match: String
    var destinations: [String]
    /// As `VirtualService default/bookinfo`.
    var object: String?
    var lacksDestination: Bool = false
  }

  var place: String
  var `protocol`: String
  var gateways: [String]
  var serverNames: [String]
  var routes: [RouteRow] = []
  var hasMoreRoutes: Bool = false
  var problem: String?

  init(_ listener: GatewayListener, failure: String?) {
    place = listener.place.name
    gateways = listener.gateways
    serverNames = listener.serverNames.map(\.text)
    problem = failure.map { "not open: \($0)" }
    switch listener.role {
    case .http, .https:
      self.protocol = listener.role.isHTTPS ? "HTTPS" : "HTTP"
      routes = Self.rows(of: listener)
    case .tls(_, let inner):
      self.protocol = "TLS"
      routes = inner.map { RouteRow($0, hosts: listener.serverNames.map(\.text)) }
    case .passthrough(let named):
      self.protocol = "TLS passthrough"
      routes = named.map { RouteRow($0.route, hosts: [$0.pattern.text]) }
    case .autoPassthrough:
      self.protocol = "TLS passthrough"
      routes = [RouteRow(hosts: serverNames, match: "*", destinations: ["the service in the server name"])]
    case .tcp(let all), .udp(let all):
      self.protocol = listener.role.isUDP ? "UDP" : "TCP"
      routes = all.map { RouteRow($0, hosts: ["*"]) }
    }
    hasMoreRoutes = routes.count > DashboardLimits.gatewayRoutesMax
    routes = Array(routes.prefix(DashboardLimits.gatewayRoutesMax))
  }

  private static func rows(of listener: GatewayListener) -> [RouteRow] {
    var rows: [RouteRow] = []
    if !listener.httpsRedirectHosts.isEmpty {
      rows.append(RouteRow(hosts: listener.httpsRedirectHosts, match: "*", destinations: ["redirect to HTTPS"]))
    }
    // Stop at the limit, because reading a route for the first time compiles it.
    for host in listener.table.ports.flatMap(\.virtualHosts) where rows.count <= DashboardLimits.gatewayRoutesMax {
      let hosts = host.domains.filter { !$0.contains(":") || $0.hasSuffix("]") }
      for route in host.routes {
        var row = RouteRow(
          hosts: hosts.isEmpty ? host.domains : hosts, match: RouteText.match(route), destinations: [],
          object: route.origin?.object)
        if case .forward(let destinations) = route.action {
          row.lead(to: destinations)
        } else {
          row.destinations = [RouteText.destination(route)]
        }
        rows.append(row)
      }
    }
    return rows
  }
}

extension GatewayListenerView.RouteRow {
  fileprivate init(_ route: TCPRoute, hosts: [String]) {
    self.init(hosts: hosts, match: "*", destinations: [], object: route.origin?.object)
    lead(to: route.destinations)
  }

  fileprivate mutating func lead(to weighted: [WeightedDestination]) {
    lacksDestination = weighted.contains { $0.cluster == nil }
    destinations = weighted.map { destination in
      let name = ClusterName(destination.clusterName)
      var words = name.map { "\($0.host):\($0.port)" } ?? destination.clusterName
      if let subset = name?.subset, !subset.isEmpty { words += ", subset \(subset)" }
      if weighted.count > 1 { words += ", weight \(destination.weight)" }
      return words + (destination.cluster == nil ? " (not found)" : "")
    }
  }
}

extension RouteOrigin {
  fileprivate var object: String { "\(kind) \(namespace)/\(name)" }
}
