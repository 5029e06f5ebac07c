import Primitives

/// One workload as the registry publishes it; the compiler's input beside the configuration objects.
public struct WorkloadRecord: Sendable, Hashable {
  public var node: NodeName
  public var name: String
  public var namespace: String
  /// The service given at registration (`run --service`); nil for a client-only workload, and for an Envoy gateway.
  public var service: String?
  public var serviceAccount: String
  public var labels: [String: String]
  /// Address the application listens on.
  public var address: String
  /// Address of the owning node's mesh port (15008).
  public var meshAddress: String
  public var meshPort: UInt16
  /// The addresses of the owning node: one, or one of each family.
  public var nodeAddresses: [String] = []
  /// The floating addresses that the owning node holds.
  public var floatingAddresses: [String] = []
  /// The workload's additional services, each with whether its health check passes.
  public var checkedServices: [String: Bool] = [:]
  public var ports: [Port]
  public var locality: Locality
  public var weight: UInt32
  public var health: EndpointHealth
  public var isGateway: Bool
  /// The outbound listener port of a local workload that uses the proxy explicitly rather than transparently.
  public var outboundPort: UInt16?
  /// Local containers: each address, with the length of its subnet.
  public var containerNetworks: [AddressBlock]?
  public var privatePortsOfContainer: [PrivatePortLabel] = []
  /// The workload's site; nil for the local site. A remote workload has one record for each of its services.
  public var site: RemoteSite?

  public struct Port: Sendable, Hashable {
    /// Name of the port, as a Service's port name; may be empty.
    public var name: String
    /// The service port this stands for, when given at registration.
    public var servicePort: UInt16?
    /// Where the application listens.
    public var port: UInt16
    public var `protocol`: PortProtocol
    public init(name: String, servicePort: UInt16?, port: UInt16, protocol: PortProtocol) {
      self.name = name
      self.servicePort = servicePort
      self.port = port
      self.protocol = `protocol`
    }
  }

  public init(
    node: NodeName, name: String, namespace: String, service: String?, serviceAccount: String, labels: [String: String],
    address: String, meshAddress: String, meshPort: UInt16, ports: [Port], locality: Locality, weight: UInt32 = 1,
    health: EndpointHealth, isGateway: Bool = false, outboundPort: UInt16? = nil
  ) {
    self.node = node
    self.name = name
    self.namespace = namespace
    self.service = service
    self.serviceAccount = serviceAccount
    self.labels = labels
    self.address = address
    self.meshAddress = meshAddress
    self.meshPort = meshPort
    self.ports = ports
    self.locality = locality
    self.weight = weight
    self.health = health
    self.isGateway = isGateway
    self.outboundPort = outboundPort
  }
}

/// Whether requests may be sent to an endpoint. Only `healthy` is chosen while any such endpoint is left.
public enum EndpointHealth: String, Sendable, Hashable, Codable {
  case starting, healthy, unhealthy, leaving
  /// Its node is suspected or dead: kept for display, last resort only.
  case unreachable
}

/// Application protocol of a port (Istio protocol selection).
public enum PortProtocol: String, Sendable, Hashable, Codable {
  case auto, http, http2, grpc, tcp, tls, https
  /// gRPC-Web requests to this port are translated to gRPC for the application.
  case grpcWeb = "grpc-web"
  /// Whether requests on the port are routed as HTTP.
  public var isHTTP: Bool { self == .http || isHTTP2 || self == .auto }
  /// Whether the port is explicitly declared as HTTP, so that TCP and TLS rules do not apply to it.
  public var isDeclaredHTTP: Bool { isHTTP && self != .auto }
  /// Whether applications there speak HTTP/2.
  public var isHTTP2: Bool { self == .http2 || self == .grpc || self == .grpcWeb }
}

/// What telemetry and peers know of a workload (Istio's standard labels).
public struct WorkloadFacts: Sendable, Hashable {
  /// The default service name for commands run by `mesh-node exec`.
  public static let commandService = "exec"

  public var name: String
  public var namespace: String
  public var node: NodeName
  public var serviceAccount: String
  /// `spiffe://<td>/ns/<ns>/sa/<sa>`
  public var principal: String
  public var app: String
  public var version: String
  public var canonicalService: String
  public var canonicalRevision: String
  public var labels: [String: String]
  /// The node's address, or one for each IP family.
  public var nodeAddresses: [String] = []
  public var floatingAddresses: [String] = []
  /// The ports on which the application listens at `nodeAddresses`.
  public var hostPorts: [WorkloadRecord.Port] = []
  /// The service named at registration.
  public var service: String?

  /// A gateway of this site.
  public var isGateway: Bool = false
  /// The name of the workload's site; nil for the local site.
  public var site: DNSLabel?
  /// `<namespace>/<workload name>@<node>`, unique in the mesh.
  public var key: String { "\(namespace)/\(name)@\(keyPlace)" }
  var keyPlace: String { Self.keyPlace(node, site: site, service: service) }
  /// The node as it is shown: `n1`, or `n1.west` in another site.
  public var shownNode: String { site.map { "\(node).\($0)" } ?? node.string }

  /// The part of a key after the `@`.
  package static func keyPlace(_ node: NodeName, site: DNSLabel?, service: String?) -> String {
    site.map { "\(node).\($0)/\(service ?? "")" } ?? node.string
  }

  /// Reads the `keyPlace` of a key.
  package static func place(inKey key: [UInt8]) -> String? {
    key.lastIndex(of: ASCII.at).map { String(decoding: key[($0 + 1)...], as: UTF8.self) }
  }

  public init(
    name: String, namespace: String, node: NodeName, serviceAccount: String, principal: String, app: String, version: String,
    canonicalService: String, canonicalRevision: String, labels: [String: String]
  ) {
    self.name = name
    self.namespace = namespace
    self.node = node
    self.serviceAccount = serviceAccount
    self.principal = principal
    self.app = app
    self.version = version
    self.canonicalService = canonicalService
    self.canonicalRevision = canonicalRevision
    self.labels = labels
  }
}
