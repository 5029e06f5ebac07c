import Primitives

/// The address and port that a gateway binds, which several listeners may share.
public struct GatewayBinding: Sendable, Hashable {
  public var port: UInt16
  public var bind: String?
  /// Whether the port is UDP, and so distinct from the TCP port with the same number.
  public var isUDP: Bool

  public init(port: UInt16, bind: String? = nil, isUDP: Bool = false) {
    self.isUDP = isUDP
    self.port = port
    self.bind = bind
  }

  /// The display name: the socket or the port, with its address if that is not the node's.
  public var name: String {
    let suffix = isUDP ? "/udp" : ""
    guard let bind else { return "\(port)\(suffix)" }
    return bind.hasPrefix("unix://") ? bind : AddressForm.hostPort(bind, port) + suffix
  }
}

/// One port, or Unix socket, opened by this node's gateway workload.
public struct GatewayListener: Sendable {
  /// 0 for a Unix socket.
  public var port: UInt16
  /// Gateways merged here, `namespace/name`: those of the Gateway API and then Istio's, each oldest first.
  public var gateways: [String] { didSet { spansNamespaces = Self.spanNamespaces(gateways) } }
  /// Whether `gateways` belong to several namespaces, so that only a request's route tells whose it is.
  public private(set) var spansNamespaces: Bool
  /// The classes of the Gateway API Gateways in `gateways`, in the same order. Istio Gateways have none.
  public var classes: [String] = []
  /// For each Gateway API Gateway, the labels by which policies select it.
  public var podLabels: [[String: String]] = []
  /// The owner of each route in `table` on a shared listener: indices into `gateways`, by virtual host and route. The virtual
  /// hosts of Istio Gateways come last and have no entry.
  public var owners: [[Int]] = []
  /// The gateway workload (identity and facts): index into `MeshSnapshot.localWorkloads`.
  public var localWorkload: Int
  /// The route table. Its `ports` has exactly one entry, for this listener's port.
  public var table: RouteTable
  /// Hosts answered with a redirect to https; lower case.
  public let httpsRedirectHosts: [String]
  /// `httpsRedirectHosts`, indexed for lookup.
  public var redirectHosts: HostSet
  /// How connections are handled. Each TLS server has its own listener, and several may share a port.
  public var role = Role.http
  /// The SNI patterns that select this TLS server.
  public var serverNames: [ServerNamePattern] = []
  /// At a port without TLS, the host names of its servers and listeners.
  package var plainHosts: [String] = []
  /// Names the server in all snapshots: `namespace/gateway/port name`.
  public var server = ""
  /// The address to open, or `unix://` with a path; nil: the node's address.
  public var bind: String?
  /// Whether `bind` is a gateway VIP.
  public var isAtVIP = false
  public var place: GatewayBinding { GatewayBinding(port: port, bind: bind, isUDP: role.isUDP) }
  /// Every connection begins with a PROXY header; one without is closed.
  public var expectsProxyProtocol = false
  /// The settings from EnvoyFilter patches, in patch order.
  public var settings: [ListenerSetting] = []
  /// The compression and response overrides; nil if no BackendTrafficPolicy applies to this listener.
  public var responses: ResponsePolicyTable?
  /// Whether the port is declared GRPC-WEB, so that gRPC-Web is translated to gRPC for all destinations.
  public var translatesGRPCWeb = false
  /// The access policies that apply to all routes, whichever Gateway they belong to.
  public var access = AccessPolicies()
  /// The access policies for each entry of `gateways`. Empty unless the Gateways' policies differ. Istio's Gateways have no
  /// entries if all of them have `access`.
  public var accessByGateway: [AccessPolicies] = []

  public init(port: UInt16, gateways: [String], localWorkload: Int, table: RouteTable, httpsRedirectHosts: [String] = []) {
    self.port = port
    self.gateways = gateways
    spansNamespaces = Self.spanNamespaces(gateways)
    self.localWorkload = localWorkload
    self.table = table
    self.httpsRedirectHosts = httpsRedirectHosts
    redirectHosts = HostSet(httpsRedirectHosts)
  }
}

extension GatewayListener {
  /// The host names and wildcards that this listener serves.
  public var hostNames: [String] { role.isTLS ? serverNames.map(\.text) : plainHosts }
  public var hasIstioGateways: Bool { gateways.count > classes.count }

  /// The namespace to which an entry of `gateways` belongs. An Ingress has its Gateway in the root namespace, under the name
  /// `NAMESPACE_INGRESS`.
  public static func namespace(of gateway: String) -> String {
    let parts: [Substring] = gateway.split { $0 == "/" || $0 == "_" }
    return String(parts.count == 3 ? parts[1] : parts.first ?? "")
  }

  package static func spanNamespaces(_ gateways: [String]) -> Bool {
    guard gateways.count > 1 else { return false }
    let first: String = namespace(of: gateways[0])
    return gateways.contains { namespace(of: $0) != first }
  }

  /// The Gateway whose policies and filters guard a route, as an index into `gateways`. Nil if the listener does not tell the
  /// route's Gateway from others.
  public func guardian(ofRoute route: Int, inHost host: Int) -> Int? {
    if owners.indices.contains(host) { return owners[host].indices.contains(route) ? owners[host][route] : nil }
    guard spansNamespaces, hasIstioGateways else { return nil }
    return classes.count + Int(table.ports[0].virtualHosts[host].compiled.routes[route].istioGateway)
  }

  public func access(ofGuardian guardian: Int?) -> AccessPolicies {
    guardian.flatMap { accessByGateway.indices.contains($0) ? accessByGateway[$0] : nil } ?? access
  }

  /// The Gateways whose filters a request passes. One without a route belongs to no namespace, and so passes no filter of one.
  public func gateways(ofGuardian guardian: Int?) -> [String] {
    guardian == nil && spansNamespaces ? [] : gateways(ofOwner: guardian)
  }

  /// The Gateways that a route belongs to, given its entry in `owners`.
  ///
  /// - Parameter owner: its entry of `owners`, if it has one.
  public func gateways(ofOwner owner: Int?) -> [String] {
    if let owner { return [gateways[owner]] }
    // A route without an owner on a listener of both APIs belongs to Istio's Gateways, which come last.
    let servesBothAPIs: Bool = hasIstioGateways && !classes.isEmpty
    return servesBothAPIs ? Array(gateways[classes.count...]) : gateways
  }

  /// How a gateway server treats its connections.
  public enum Role: Sendable {
    /// Routes plaintext HTTP using `table`.
    case http
    /// Terminates TLS, and routes HTTP using `table`.
    case https(ServerTLS)
    /// Terminates TLS, and forwards the decrypted stream by these TCP routes.
    case tls(ServerTLS, [TCPRoute])
    /// Passes TLS through, routing by SNI.
    case passthrough([ServerNameRoute])
    /// AUTO_PASSTHROUGH: passes mesh mTLS through to the cluster selected by the SNI `outbound_.PORT_.SUBSET_.HOST`.
    case autoPassthrough([String: ClusterIndex])
    case tcp([TCPRoute])
    /// Flows of datagrams, which are routed like connections.
    case udp([TCPRoute])

    public var isUDP: Bool { if case .udp = self { true } else { false } }
    public var isPlainHTTP: Bool { if case .http = self { true } else { false } }
    public var isHTTPS: Bool { if case .https = self { true } else { false } }
    /// The TLS settings, if this listener terminates TLS.
    public var terminated: ServerTLS? {
      switch self {
      case .https(let tls), .tls(let tls, _): tls
      case .http, .passthrough, .autoPassthrough, .tcp, .udp: nil
      }
    }
    /// Whether clients begin with a ClientHello.
    public var isTLS: Bool {
      switch self {
      case .http, .tcp, .udp: false
      case .https, .tls, .passthrough, .autoPassthrough: true
      }
    }
  }
}
