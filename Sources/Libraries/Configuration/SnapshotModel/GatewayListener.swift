import Primitives

/// Where a gateway listens: what listeners have in common that share a port.
public struct GatewayPlace: Sendable, Hashable {
  public var port: UInt16
  public var bind: String?
  /// UDP has port numbers of its own.
  public var isUDP: Bool

  public init(port: UInt16, bind: String? = nil, isUDP: Bool = false) {
    self.isUDP = isUDP
    self.port = port
    self.bind = bind
  }

  /// How the place is said to people: the socket, or the port, with its address where it is not the node's.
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
  public var gateways: [String]
  /// Of those of the Gateway API, in the same order. Istio's have none.
  public var classes: [String] = []
  /// Of the same Gateways: the labels by which policies select each.
  public var podLabels: [[String: String]] = []
  /// Whose the routes of `table` are, where Gateways share the listener: indices into `gateways`, by virtual host and route.
  /// The virtual hosts of Istio's Gateways come last, and have no entry.
  public var owners: [[Int]] = []
  /// The gateway workload (identity and facts): index into `MeshSnapshot.localWorkloads`.
  public var localWorkload: Int
  /// Its `ports` has exactly one entry, for this port.
  public var table: RouteTable
  /// Hosts answered with a redirect to https; lower case.
  public let httpsRedirectHosts: [String]
  /// The same for looking up.
  public var redirectHosts: HostSet
  /// What the port speaks. Listeners of TLS servers share a port, one for each server.
  public var role = Role.http
  /// Server names that lead to a TLS server.
  public var serverNames: [ServerNamePattern] = []
  /// At a port without TLS, the host names of its servers and listeners.
  package var plainHosts: [String] = []
  /// Names the server in all snapshots: `namespace/gateway/port name`.
  public var server = ""
  /// The address to open, or `unix://` with a path; nil: the node's address.
  public var bind: String?
  /// `bind` is an address that moves between nodes.
  public var isAtMovingAddress = false
  public var place: GatewayPlace { GatewayPlace(port: port, bind: bind, isUDP: role.isUDP) }
  /// Every connection begins with a PROXY header; one without is closed.
  public var expectsProxyProtocol = false
  /// From the patches of EnvoyFilters, in their order.
  public var settings: [ListenerSetting] = []
  /// Nil where no BackendTrafficPolicy bears on it.
  public var responses: ResponsePolicyTable?
  /// The hosts of `expose`, at which no client's forwarded headers are believed; nil where there is none.
  public var exposedHosts: HostSet?
  /// Declared GRPC-WEB: what browsers speak is translated for whatever the routes lead to.
  public var translatesGRPCWeb = false
  /// Who may pass, whichever Gateway's route is taken.
  public var access = AccessPolicies()
  /// Who may take the routes of each of `gateways`, where their policies differ; else empty.
  public var accessByGateway: [AccessPolicies] = []

  public init(port: UInt16, gateways: [String], localWorkload: Int, table: RouteTable, httpsRedirectHosts: [String] = []) {
    self.port = port
    self.gateways = gateways
    self.localWorkload = localWorkload
    self.table = table
    self.httpsRedirectHosts = httpsRedirectHosts
    redirectHosts = HostSet(httpsRedirectHosts)
  }
}

extension GatewayListener {
  /// The names and wildcards that its Gateways have given it.
  public var hostNames: [String] { role.isTLS ? serverNames.map(\.text) : plainHosts }
  public var hasIstioGateways: Bool { gateways.count > classes.count }

  /// The Gateways that a route passes.
  ///
  /// - Parameter owner: its entry of `owners`, if it has one.
  public func gateways(ofOwner owner: Int?) -> [String] {
    if let owner { return [gateways[owner]] }
    return hasIstioGateways && !classes.isEmpty ? Array(gateways[classes.count...]) : gateways
  }

  /// What connections of a gateway server are taken for.
  public enum Role: Sendable {
    /// Plaintext HTTP by `table`.
    case http
    /// TLS ends here; HTTP by `table`.
    case https(ServerTLS)
    /// TLS ends here; what is inside goes by these routes.
    case tls(ServerTLS, [TCPRoute])
    /// TLS is not looked into: by server name.
    case passthrough([ServerNameRoute])
    /// The mesh's mutual TLS goes on to a workload: clusters by their server name, `outbound_.PORT_.SUBSET_.HOST`.
    case autoPassthrough([String: ClusterIndex])
    case tcp([TCPRoute])
    /// Flows of datagrams, which are routed like connections.
    case udp([TCPRoute])

    public var isUDP: Bool { if case .udp = self { true } else { false } }
    public var isPlainHTTP: Bool { if case .http = self { true } else { false } }
    public var isHTTPS: Bool { if case .https = self { true } else { false } }
    /// The settings of TLS that ends here.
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
