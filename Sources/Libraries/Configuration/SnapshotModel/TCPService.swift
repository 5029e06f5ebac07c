import Primitives

/// One service port as opaque connections reach it.
public struct TCPService: Sendable {
  public var host: String
  public var `protocol`: PortProtocol
  /// The service's own address, for rules by destination; empty without one.
  public var address: [UInt8]
  /// All of its addresses as written, where it has several.
  public var allAddresses: [String] = []
  /// The routes, compiled when a connection first needs them.
  public var content: Lazy<TCPRoutes>
  /// Rules of this service by the server name of a TLS client, most specific first.
  public var serverNames: [ServerNameRoute]
  /// Blocks of addresses that stand for the service.
  public var blocks: [AddressBlock] = []
  /// How connections are matched to a ServiceEntry. Without `addresses`, its clients may connect to any address.
  public var recognition: Recognition?

  /// How a connection is recognised as destined for this service (Istio, ServiceEntry `addresses`).
  public enum Recognition: Sendable, Hashable {
    case serverName, authority
    /// The port alone: plain TCP names no host.
    case port
    /// One of the addresses that the entry lists.
    case address
    /// Only the address that the mesh has allocated.
    case virtualAddress
  }

  public init(
    host: String, protocol: PortProtocol, address: [UInt8], routes: [TCPRoute], serverNames: [ServerNameRoute] = []
  ) {
    self.init(
      host: host, protocol: `protocol`, address: address, content: Lazy(TCPRoutes(routes)), serverNames: serverNames)
  }

  package init(
    host: String, protocol: PortProtocol, address: [UInt8], content: Lazy<TCPRoutes>, serverNames: [ServerNameRoute] = []
  ) {
    self.serverNames = serverNames
    self.host = host
    self.protocol = `protocol`
    self.address = address
    self.content = content
  }

  /// The routes in order; the first match wins. The last one is always the default route to the service.
  public var routes: [TCPRoute] { content.value.routes }
}

/// The routes of one service port.
public final class TCPRoutes: Sendable {
  public let routes: [TCPRoute]
  public init(_ routes: [TCPRoute]) { self.routes = routes }
}

/// One `tcp[]` or `tls[]` rule, as far as it depends on the connection.
public struct TCPRoute: Sendable {
  /// Which object and rule it came from; nil for a service's own route.
  public var origin: RouteOrigin?
  /// The destination subnets to match; empty matches any destination.
  public var subnets: [AddressBlock]
  /// One or more destinations. A sole destination's weight is ignored; otherwise all weights are positive.
  public var destinations: [WeightedDestination]

  public init(origin: RouteOrigin?, subnets: [AddressBlock] = [], destinations: [WeightedDestination]) {
    self.origin = origin
    self.subnets = subnets
    self.destinations = destinations
  }
}
