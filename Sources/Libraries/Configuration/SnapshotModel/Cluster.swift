public typealias ClusterIndex = Int

/// One destination of routes: service × port × subset, with the traffic policy in force.
public struct Cluster: Sendable {
  /// Envoy's spelling: `outbound|9080|v1|reviews.default.svc.cluster.local`, or `PassthroughCluster`.
  public var name: String
  /// Index into `services`; nil for pass-through.
  public var service: Int?
  public var host: String
  public var port: UInt16
  public var subset: String?
  public var `protocol`: PortProtocol
  public var discovery: Discovery
  /// Sorted by endpoint key. Empty → 503 UH.
  public var endpoints: [Endpoint]
  public var loadBalancer: LoadBalancerPolicy
  public var connectionPool: ConnectionPoolPolicy
  public var outlierDetection: OutlierPolicy?
  public var tls: UpstreamTLS
  /// The `namespace/name` of the effective DestinationRule, for display only.
  public var destinationRule: String?
  /// Connections begin with a PROXY header.
  public var proxyProtocol: ProxyProtocolVersion?
  /// With `originalDestination`: the port to call instead of the one that the client has asked for.
  public var targetPort: UInt16?
  /// With `originalDestination`: the client's authority or server name is resolved, whatever address it has called (DYNAMIC_DNS).
  public var resolvesRequestedName = false
  /// Whether the cluster's port is one of the service's `udpPorts`.
  public var isUDP = false
  /// The traffic split while a canary release receives part of the cluster's requests.
  public var release: ReleaseSplit?

  /// The SNI that Istio's clients send for this cluster in mutual TLS.
  public static func serverName(host: String, port: UInt16, subset: String?) -> String {
    "outbound_.\(port)_.\(subset ?? "")_.\(host)"
  }

  public enum Discovery: Sendable, Hashable {
    /// Endpoints are the ones listed.
    case listed
    /// Each resolved address of a name is an endpoint; an unresolved name is a placeholder for its addresses (Envoy's
    /// STRICT_DNS).
    case dns
    /// `endpoints[].address` is a name: new connections go to the first address of its latest answer (LOGICAL_DNS).
    case logicalDNS
    /// The request's own host and port (`PassthroughCluster`, ServiceEntry resolution NONE).
    case originalDestination
  }

  public init(
    name: String, service: Int?, host: String, port: UInt16, subset: String?, protocol: PortProtocol, discovery: Discovery,
    endpoints: [Endpoint], loadBalancer: LoadBalancerPolicy, connectionPool: ConnectionPoolPolicy,
    outlierDetection: OutlierPolicy?, tls: UpstreamTLS, destinationRule: String?
  ) {
    self.name = name
    self.service = service
    self.host = host
    self.port = port
    self.subset = subset
    self.protocol = `protocol`
    self.discovery = discovery
    self.endpoints = endpoints
    self.loadBalancer = loadBalancer
    self.connectionPool = connectionPool
    self.outlierDetection = outlierDetection
    self.tls = tls
    self.destinationRule = destinationRule
  }
}
