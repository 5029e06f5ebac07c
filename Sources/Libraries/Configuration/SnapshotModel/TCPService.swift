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
  /// Set for a ServiceEntry. The clients of one without written addresses may have resolved its host to any address.
  public var recognition: Recognition?

  /// The sign by which a connection is taken for one to this service (Istio, ServiceEntry `addresses`).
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

  /// In order; the first that fits has the connection. Never empty: the last one is the service itself.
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
  /// Where the connection must be meant for; empty: anywhere.
  public var subnets: [AddressBlock]
  /// Never empty. One destination: its weight is ignored. More: weights above 0 only.
  public var destinations: [WeightedDestination]

  public init(origin: RouteOrigin?, subnets: [AddressBlock] = [], destinations: [WeightedDestination]) {
    self.origin = origin
    self.subnets = subnets
    self.destinations = destinations
  }
}
