import Primitives

/// Workload × port (or an external address), as one cluster uses it.
public struct Endpoint: Sendable, Hashable {
  /// The address and identity, which are stored once and shared by all clusters.
  public private(set) var place: Place
  private var priorityLevel: UInt16
  public var weight: UInt32
  /// Share of the endpoint's locality when localities share by weight (`distribute`); 0 when they do not.
  public var localityShare: UInt32 = 0
  public var health: EndpointHealth
  /// The endpoint's side of a canary release; nil unless its cluster has a `release`.
  public var side: ReleaseSide?

  /// 0 is nearest (Istio, locality load balancing); all 0 without outlier detection.
  public var priority: Int {
    get { Int(priorityLevel) }
    set { priorityLevel = UInt16(clamping: newValue) }
  }
  public var key: UInt64 { place.key }
  public var address: String { place.address }
  public var port: UInt16 { place.port }
  public var workload: WorkloadIndex? {
    get { place.workload }
    set {
      place = Place(
        key: key, address: address, port: port, workload: newValue, isLocal: isLocal, mesh: mesh, locality: locality,
        gateway: place.gateway)
    }
  }
  public var isLocal: Bool { place.isLocal }
  public var mesh: MeshRoute? { place.mesh }
  public var locality: Locality { place.locality }

  /// An endpoint's address and identity.
  public final class Place: Sendable, Hashable {
    /// Stable over snapshots and nodes: a hash of node, workload, namespace and port, or of the external address.
    public let key: UInt64
    /// Separates this endpoint's pooled connections from those to other ports with the same `key`.
    public let poolKey: UInt64
    /// Where the application listens (reachable directly when `isLocal` or external).
    public let address: String
    public let port: UInt16
    /// Index into `MeshSnapshot.workloads`; nil for external endpoints.
    public let workload: WorkloadIndex?
    /// Whether the endpoint is on this node, so that the proxy-to-proxy hop happens in process.
    public let isLocal: Bool
    /// For mesh endpoints: the owning node's mesh port, and the server name that selects the workload there,
    /// `<port>.<workload>.<namespace>.workload.mesh`.
    public let mesh: MeshRoute?
    public let locality: Locality
    /// For a port of a gateway, which is called directly, like an external endpoint.
    public let gateway: GatewayRoute?

    public init(
      key: UInt64, address: String, port: UInt16, workload: WorkloadIndex?, isLocal: Bool, mesh: MeshRoute?, locality: Locality,
      gateway: GatewayRoute? = nil, poolKey: UInt64? = nil
    ) {
      self.poolKey = poolKey ?? key
      self.gateway = gateway
      self.key = key
      self.address = address
      self.port = port
      self.workload = workload
      self.isLocal = isLocal
      self.mesh = mesh
      self.locality = locality
    }

    public static func == (a: Place, b: Place) -> Bool {
      if a === b { return true }
      return a.key == b.key && a.address == b.address && a.port == b.port && a.workload == b.workload && a.isLocal == b.isLocal
        && a.mesh == b.mesh && a.locality == b.locality && a.gateway == b.gateway
    }
    public func hash(into hasher: inout Hasher) {
      hasher.combine(key)
      hasher.combine(address)
    }
  }

  /// How a gateway is called where a DestinationRule says ISTIO_MUTUAL.
  public struct GatewayRoute: Sendable, Hashable {
    /// The identity that the gateway's certificate must have.
    public var identity: SPIFFEID
    public var serverName: String
    public init(identity: SPIFFEID, serverName: String) {
      self.identity = identity
      self.serverName = serverName
    }
  }

  public struct MeshRoute: Sendable, Hashable {
    /// The prefix of the SNI name that selects a UDP port.
    public static let udpPrefix = "udp-"

    public var address: String
    public var port: UInt16
    public var serverName: String
    /// The identity that the server's certificate must have.
    public var identity: SPIFFEID
    /// The workload has the label of `LegacyHTTP`.
    public var isLegacyHTTP = false
    /// Whether the peer is a node's proxy, rather than a workload's own Envoy or gRPC server or a cross-site border.
    public var isOfNode = true
    public var site: SiteRoute?

    public static func serverName(port: UInt16, workload: String, namespace: String) -> String {
      "\(port).\(workload).\(namespace).workload.mesh"
    }
    public init(address: String, port: UInt16, serverName: String, identity: SPIFFEID) {
      self.address = address
      self.port = port
      self.serverName = serverName
      self.identity = identity
    }
  }

  public init(_ place: Place, priority: Int = 0, weight: UInt32, health: EndpointHealth) {
    self.place = place
    priorityLevel = UInt16(clamping: priority)
    self.weight = weight
    self.health = health
  }

  public init(
    key: UInt64, address: String, port: UInt16, workload: WorkloadIndex?, isLocal: Bool, mesh: MeshRoute?, locality: Locality,
    priority: Int, weight: UInt32, health: EndpointHealth
  ) {
    let place = Place(
      key: key, address: address, port: port, workload: workload, isLocal: isLocal, mesh: mesh, locality: locality)
    self.init(place, priority: priority, weight: weight, health: health)
  }
}
