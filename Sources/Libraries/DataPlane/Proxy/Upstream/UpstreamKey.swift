import Networking
import Primitives
import SnapshotModel
import Traffic

/// The key of a connection pool: requests of different source identities, endpoints or kinds of security never share connections.
struct UpstreamKey: Hashable {
  enum Security: Hashable {
    case plain, mesh
    /// The key includes all TLS settings, since a server that one cluster accepts may be rejected by another.
    case origination(serverName: String, tls: UpstreamTLS)
    /// Mutual TLS with the certificate of the workload whose source ID is `source`.
    case identified(UpstreamTLS, source: Int32)

    fileprivate init(of index: ClusterIndex, from local: Int?, _ state: ServingState) {
      self.init(
        UpstreamSecurity(state.snapshot.clusters[index].tls, host: state.snapshot.clusters[index].host, source: local, state))
    }

    init(_ security: UpstreamSecurity) {
      switch security {
      case .plain, .transparent: self = .plain
      case .identified(let tls, _, let number): self = .identified(tls, source: number)
      case .mesh: self = .mesh
      case .gateway(let route, _): self = .origination(serverName: route.serverName, tls: .istioMutual())
      case .origination(let serverName, let tls), .carried(_, let serverName, let tls):
        self = .origination(serverName: serverName, tls: tls)
      }
    }
  }

  /// The `source` of connections to an application of this node, where the caller's identity does not matter.
  private static let application: Int32 = -1
  /// Separates the pools of services under `LocalEndpointFence`. It is far from any `ServingState.outsideSource`.
  private static let fenceOffset: Int32 = 1 << 30

  /// A number for the source workload.
  private let source: Int32
  /// The `DownstreamConnectionInfo.login` of the only client that may use the connection; 0 if all may.
  private(set) var login: UInt32 = 0
  private var endpoint: UInt64
  let security: Security
  /// False where one connection serves one request only.
  var allowsReuse = true
  /// Mirrored requests use separate connections.
  var isMirror = false
  /// See `ProxyLimits.sharedHeadBytes`.
  var isForLongHeads = false
  private(set) var cargo: Patience.Cargo = .requests

  /// The key for a cluster's endpoint outside this node. It reads individual properties, since copying the cluster would retain them all.
  ///
  /// - Parameter local: the calling workload, an index into the snapshot's local workloads.
  init(to target: Endpoint, in cluster: ClusterIndex, from local: Int?, _ state: ServingState) {
    if target.mesh != nil {
      source = Self.source(local, state)
      endpoint = target.place.poolKey
      // An application that terminates TLS itself is still reached through its node.
      security = state.snapshot.clusters[cluster].tls.originates ? Security(of: cluster, from: local, state) : .mesh
    } else if target.place.gateway != nil, state.snapshot.clusters[cluster].tls.isIstioMutual {
      source = Self.source(local, state)
      endpoint = target.key
      security = .origination(serverName: target.place.gateway?.serverName ?? "", tls: .istioMutual())
    } else {
      source = Self.outsideSource(for: state.snapshot.clusters[cluster].service, state)
      endpoint = target.key
      security = state.snapshot.clusters[cluster].tls.isPlainOutside ? .plain : Security(of: cluster, from: local, state)
    }
  }

  /// The key for the connection between nodes that carries a workload's own TLS to an endpoint.
  init(carryingTLSTo target: Endpoint, from local: Int, _ state: ServingState) {
    source = Self.source(local, state)
    endpoint = target.key
    security = .mesh
  }

  /// The key for an address outside the mesh that the client has chosen.
  init(toOutside host: String, _ port: UInt16, of service: Int?, _ security: UpstreamSecurity, _ state: ServingState) {
    source = Self.outsideSource(for: service, state)
    endpoint = Self.endpoint(host, port)
    self.security = Security(security)
  }

  /// The key for an application of this node.
  ///
  /// - Parameter number: `InboundTarget.endpoint`, or the number of another address of the application.
  init(toApplication number: UInt64, _ security: Security = .plain) {
    source = Self.application
    endpoint = number
    self.security = security
  }

  @inline(__always) private static func source(_ local: Int?, _ state: ServingState) -> Int32 {
    local.flatMap { state.sourceNumbers.indices.contains($0) ? state.sourceNumbers[$0] : nil } ?? -1
  }

  /// A service that may not reach local addresses must not reuse connections that others opened to the same address.
  @inline(__always) private static func outsideSource(for service: Int?, _ state: ServingState) -> Int32 {
    state.fence.holds(for: service) ? state.outsideSource &- fenceOffset : state.outsideSource
  }

  @inline(__always) var isMesh: Bool { if case .mesh = security { true } else { false } }

  /// Other nodes always speak HTTP/2. Other endpoints do if their port or their cluster says so.
  @inline(__always) func speaksHTTP2(_ declared: PortProtocol, _ use: ConnectionPoolPolicy.HTTP2Use) -> Bool {
    isMesh || declared.isHTTP2 || use == .always
  }

  /// The key under which the endpoint's connections are counted, which is the same for upgraded and normal ones.
  var counted: UpstreamKey {
    var key = self
    key.allowsReuse = true
    return key
  }

  /// The key whose `maxConnections` the connection of a login shares.
  var withoutLogin: UpstreamKey {
    var key = self
    key.login = 0
    return key
  }

  /// See `ConnectionLogin`. An HTTP/2 connection is counted by itself, because none would close to make room for it.
  mutating func keep(forLogin number: UInt32, http2: Bool) {
    login = number
    if http2 { endpoint ^= UInt64(number) &* 0xC2B2_AE3D_27D4_EB4F }
  }

  /// Narrows the key to one request that logs in. Another node does that for its own connection to the application.
  mutating func keepForOneLogin(http2: Bool) {
    if isMesh { return }
    allowsReuse = false
    if http2 { endpoint = ~endpoint }
  }

  /// Separates the pools of clusters with different limits.
  @inline(__always) mutating func confine(toPool hash: Int?) {
    endpoint = (endpoint ^ UInt64(truncatingIfNeeded: hash ?? 0)) &* 31
  }

  /// Narrows the key to one cluster's tunnels. A silent connection between nodes ends as a whole, so tunnels share one only if they
  /// would give up at the same time.
  ///
  /// - Parameter isPinned: the client has asked for this one instance.
  mutating func keep(forTunnelsOf cluster: UpstreamClusterState?, isSubset: Bool, isPinned: Bool) {
    cargo = isSubset || isPinned ? .tunnelsToPart : .tunnelsToService
    var hasher = Hasher()
    hasher.combine(endpoint)
    hasher.combine(cluster.map { ObjectIdentifier($0.load) })
    hasher.combine(cluster?.poolHash)
    hasher.combine(isPinned)
    endpoint = UInt64(bitPattern: Int64(hasher.finalize()))
  }

  /// Connections from one client's address serve no other client.
  mutating func keep(for client: IPAddress) {
    switch client {
    case .v4(let bits): endpoint ^= UInt64(bits) &* 0x9E37_79B9_7F4A_7C15
    case .v6(let high, let low): endpoint ^= (high &* 0xC2B2_AE3D_27D4_EB4F &+ low) &* 0x9E37_79B9_7F4A_7C15
    }
  }

  /// Narrows the key to one client, because a connection that begins with a PROXY header may carry only that client's requests.
  mutating func keep(forProxyHeaderOf caller: DownstreamConnectionInfo) {
    var hasher = Hasher()
    hasher.combine(endpoint)
    hasher.combine(caller.addressText)
    endpoint = UInt64(bitPattern: Int64(hasher.finalize()))
  }

  func hash(into hasher: inout Hasher) {
    // Hash a single word: the other fields seldom differ for one endpoint, and every request pays for hashing.
    hasher.combine(endpoint ^ UInt64(truncatingIfNeeded: source ^ Int32(bitPattern: login)) &* 0x9E37_79B9_7F4A_7C15)
  }

  /// A pool key for an address that is not a snapshot endpoint. The hash is seeded per process, so that clients, who choose the
  /// host, cannot find collisions.
  static func endpoint(_ host: String, _ port: UInt16) -> UInt64 {
    var hasher = Hasher()
    for byte in host.utf8 { hasher.combine(byte) }
    hasher.combine(port)
    return UInt64(bitPattern: Int64(hasher.finalize()))
  }
}
