import Primitives
import SnapshotModel

/// The destination of an opaque connection, as its client named it.
public struct TCPRequest: Hashable, Sendable {
  /// The name or address it asked for, in lower case; IPv6 without brackets. Empty at a gateway.
  public var host: [UInt8]
  public var port: UInt16
  /// 4 or 16 bytes, when it is meant for an address.
  public var address: [UInt8]
  /// The server name of its ClientHello; nil while it is unread, empty when there is none.
  public var serverName: [UInt8]?

  public init(host: [UInt8], port: UInt16, address: [UInt8] = [], serverName: [UInt8]? = nil) {
    self.host = host
    self.port = port
    self.address = address
    self.serverName = serverName
  }
}

/// Where an opaque connection goes.
public enum TCPPlan: Hashable, Sendable {
  case forward(ClusterIndex, RouteOrigin?)
  /// The destination of the rule does not exist.
  case noCluster(String)
  /// To where the client asked, outside the registry.
  case passthrough(ClusterIndex)
  case blackHole
  /// No rule fits; the connection is closed.
  case noRoute

  /// Whether the destination matches no known service.
  public var isForStranger: Bool {
    switch self {
    case .passthrough, .blackHole: true
    case .forward, .noCluster, .noRoute: false
    }
  }
}

/// Routes opaque connections: a decision of values only (Istio, VirtualService `tcp[]` and `tls[]`).
public enum TCPRouter {
  /// Whether routing depends on the SNI of a TLS client.
  public static func needsServerName(_ request: TCPRequest, in table: TCPRouteTable) -> Bool {
    guard let port = table.port(for: request) else { return false }
    guard let service = port.service(host: request.host, address: request.address) else {
      if !port.serverNames.isEmpty { return true }
      return !request.address.isEmpty && port.recognizesServerNames(isRegistryOnly: table.isRegistryOnly)
    }
    if !port.services[service].serverNames.isEmpty { return true }
    if port.serverNames.isEmpty { return false }
    // Never wait for a ClientHello on a port whose declared protocol may be server-first.
    return port.services[service].protocol == .tls || port.services[service].protocol == .https
  }

  /// Whether a connection routed by SNI can also be forwarded without one, and so may use a server-first protocol.
  public static func passesUnnamed(_ request: TCPRequest, in table: TCPRouteTable) -> Bool {
    guard let port = table.port(for: request), port.serverNames.isEmpty else { return false }
    return port.service(host: request.host, address: request.address) == nil && (!table.isRegistryOnly || port.catchAll != nil)
  }

  /// The declared protocol of the destination service; nil where the mesh knows none.
  public static func declaration(_ request: TCPRequest, in table: TCPRouteTable) -> PortProtocol? {
    guard let port = table.port(for: request), let service = port.service(host: request.host, address: request.address)
    else { return nil }
    return port.services[service].protocol
  }

  /// Routes a mesh client's connection: by SNI rules, then by the service's rules, then as an unknown destination.
  public static func route(
    _ request: TCPRequest, in table: TCPRouteTable, fallback: RouteTable.Fallback, random: inout SeededGenerator
  ) -> TCPPlan {
    rule(for: request, in: table).map { plan($0, &random) } ?? stranger(fallback)
  }

  static func rule(for request: TCPRequest, in table: TCPRouteTable) -> TCPRoute? {
    guard let port = table.port(for: request) else { return nil }
    var found = port.service(host: request.host, address: request.address)
    // Use the SNI only if the client called an address. It cannot override a host that the client has named.
    if found == nil, !request.address.isEmpty { found = request.serverName.flatMap(port.service(serverName:)) ?? port.catchAll }
    // A client that has named the service would have connected to its address.
    let address = request.address.isEmpty ? found.map { port.services[$0].address } ?? [] : request.address
    if let name = request.serverName {
      let own = found.map { port.services[$0].serverNames }
      if let route = first(own ?? [], name, address) ?? first(port.serverNames, name, address) { return route }
    }
    return found.flatMap { rule(among: port.services[$0].routes, address: address) }
  }

  static func rule(among routes: [TCPRoute], address: [UInt8]) -> TCPRoute? { routes.first { $0.admits(address) } }

  /// Routes a connection at a gateway's plaintext or TLS-terminating server.
  public static func route(_ routes: [TCPRoute], address: [UInt8], random: inout SeededGenerator) -> TCPPlan {
    rule(among: routes, address: address).map { plan($0, &random) } ?? .noRoute
  }

  /// Routes a connection at a gateway's TLS passthrough server.
  public static func route(
    _ routes: [ServerNameRoute], serverName: [UInt8], address: [UInt8], random: inout SeededGenerator
  ) -> TCPPlan {
    first(routes, serverName, address).map { plan($0, &random) } ?? .noRoute
  }

  /// Finds the first matching rule. The routes are sorted from the most specific SNI pattern to the least.
  private static func first(_ routes: [ServerNameRoute], _ name: [UInt8], _ address: [UInt8]) -> TCPRoute? {
    routes.first { $0.pattern.admits(name) && $0.route.admits(address) }?.route
  }

  private static func stranger(_ fallback: RouteTable.Fallback) -> TCPPlan {
    switch fallback {
    case .passthrough(let cluster): .passthrough(cluster)
    case .blackHole: .blackHole
    case .notFound: .noRoute
    }
  }

  private static func plan(_ route: TCPRoute, _ random: inout SeededGenerator) -> TCPPlan {
    var chosen = route.destinations.first
    if route.destinations.count > 1 {
      var point = random.below(route.destinations.reduce(UInt64(0)) { $0 + UInt64($1.weight) })
      chosen = route.destinations.first { destination in
        if point < UInt64(destination.weight) { return true }
        point -= UInt64(destination.weight)
        return false
      }
    }
    guard let chosen else { return .noRoute }
    return chosen.cluster.map { .forward($0, route.origin) } ?? .noCluster(chosen.clusterName)
  }
}

extension TCPRouteTable {
  /// The table for the request's port, or the table for undeclared ports if only that has the service.
  public func port(for request: TCPRequest) -> PortTable? {
    let own = port(request.port)
    guard let others = ports.first, others.port == OtherPorts.number, own?.hosts[request.host] == nil,
      others.hosts[request.host] != nil
    else { return own }
    return others
  }

  /// The cluster with all endpoints of the request's service, wherever its VirtualServices lead.
  public func ownCluster(for request: TCPRequest) -> ClusterIndex? { port(for: request)?.ownCluster(of: request.host) }
}

extension TCPRoute {
  fileprivate func admits(_ address: [UInt8]) -> Bool { subnets.isEmpty || subnets.contains { $0.contains(address) } }
}
