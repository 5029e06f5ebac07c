import Primitives
import SnapshotModel

/// A cluster and its endpoints, as resources for Envoy.
///
/// The workloads of one node share that node's mesh port and differ only in their TLS server name, but Envoy keeps only one
/// host for each address. So each workload gets an Envoy internal address of its own, from which `relayListener` forwards the
/// TLS connection to the mesh port.
struct EnvoyCluster {
  private let cluster: Cluster
  private let form: ClusterReference.Form
  private let snapshot: MeshSnapshot
  private let endpoints: [Endpoint]
  private var limitation: String?

  static let relayName = "mesh-relay"
  private static let originalDestination = "envoy.filters.listener.original_dst"
  private static let meshMark = V3.Struct(["tlsMode": "istio"])

  init(_ cluster: Cluster, as form: ClusterReference.Form, _ snapshot: MeshSnapshot) {
    let cluster = cluster.withinSite.weighingRelease
    self.cluster = cluster
    self.form = form
    self.snapshot = snapshot
    let mayCallOutside = !snapshot.guardsEgress(of: cluster) && !cluster.tls.isIstioMutual
    let mayCallMesh = !cluster.tls.isOrigination
    endpoints = cluster.endpoints.filter { $0.mesh == nil ? mayCallOutside : mayCallMesh }
    if endpoints.count < cluster.endpoints.count || cluster.discovery == .originalDestination {
      limitation = "\(cluster.name): endpoints that need a node for their policies, TLS or address are left out"
    }
  }

  func resources(named name: String) -> SharedResources.ClusterResources {
    var message = V3.Cluster(discovered: name)
    var assignment: Resource?
    if endpoints.contains(where: \.needsResolver) {
      let outside = endpoints.filter { $0.mesh == nil }
      message = V3.Cluster { $0.name = name }
      message.type = cluster.discovery == .logicalDNS && outside.count == 1 ? .logicalDns : .strictDns
      message.dnsLookupFamily = .v4Preferred
      message.loadAssignment = Self.assignment(name, outside.usable)
    } else {
      assignment = Resource(name, Self.assignment(name, endpoints.usable))
    }
    message.apply(cluster.connectionPool, speaking: spoken)
    if let policy = cluster.outlierDetection { message.outlierDetection = V3.OutlierDetection(policy) }
    balance(&message)
    if let socket = outsideSocket { message.transportSocket = socket }
    message.transportSocketMatches = [meshSocket]
    return .init(cluster: Resource(name, message), endpoints: assignment, limitation: limitation)
  }

  /// The upstream HTTP protocol; nil for opaque TCP connections.
  private var spoken: UpstreamProtocol? {
    if form == .connections { return nil }
    let isInMesh = endpoints.allSatisfy { $0.mesh != nil }
    if isInMesh || form == .http2 || cluster.protocol.isHTTP2 || cluster.connectionPool.http2 == .always { return .http2 }
    return cluster.connectionPool.http2 == .likeClient ? .likeClient : .http1
  }

  private func balance(_ message: inout V3.Cluster) {
    message.commonLbConfig.healthyPanicThreshold.value = Double(cluster.outlierDetection?.minHealthPercent ?? 0)
    if endpoints.contains(where: { $0.localityShare > 0 }) { message.commonLbConfig.localityWeightedLbConfig = .init() }
    switch cluster.loadBalancer.algorithm {
    case .leastRequest, .passthrough:
      message.lbPolicy = .leastRequest
      if let slowStart { message.leastRequestLbConfig.slowStartConfig = slowStart }
    case .roundRobin:
      if let slowStart { message.roundRobinLbConfig.slowStartConfig = slowStart }
    case .random: message.lbPolicy = .random
    case .consistentHash(_, .ring(let size)):
      message.lbPolicy = .ringHash
      message.ringHashLbConfig.minimumRingSize = size
    case .consistentHash(_, .maglev(let size)):
      message.lbPolicy = .maglev
      message.maglevLbConfig.tableSize = size
    }
  }

  private var slowStart: V3.SlowStartConfig? {
    guard let warmup = cluster.loadBalancer.warmup else { return nil }
    return V3.SlowStartConfig {
      $0.slowStartWindow = warmup.duration
      $0.minWeightPercent.value = warmup.minimumPercent
      $0.aggression.defaultValue = warmup.aggression
    }
  }

  private var meshSocket: V3.TransportSocketMatch {
    var tls = V3.UpstreamTlsContext()
    tls.commonTlsContext = EnvoyTLS.mesh(peers: snapshot.serverIdentities(of: cluster).map { .init(equalTo: $0) })
    // If the cluster also has external endpoints, mesh nodes get HTTP 1.1 too, and sniff it under the opaque ALPN name.
    tls.commonTlsContext.alpnProtocols = [spoken == .http2 ? "h2" : EnvoyTLS.opaqueProtocol]
    tls.autoHostSni = true
    // Disable resumption, or Envoy would offer one workload's TLS session to another.
    tls.maxSessionKeys = 0
    var destination = V3.MetadataValueSource()
    destination.kind.host = .init()
    destination.name = Self.originalDestination
    var transport = V3.InternalUpstreamTransport()
    transport.passthroughMetadata = [destination]
    transport.transportSocket = V3.TransportSocket(tls: tls.packed)
    return V3.TransportSocketMatch {
      $0.name = "mesh"
      $0.match = Self.meshMark
      $0.transportSocket = V3.TransportSocket("envoy.transport_sockets.internal_upstream", transport.packed)
    }
  }

  private var outsideSocket: V3.TransportSocket? {
    let tls = EnvoyTLS.origination(cluster, snapshot.settings.tlsDefaults).map { V3.TransportSocket(tls: $0.packed) }
    guard let version = cluster.proxyProtocol else { return tls }
    var transport = V3.ProxyProtocolUpstreamTransport()
    transport.config.version = version == .v1 ? .v1 : .v2
    transport.transportSocket = tls ?? V3.TransportSocket("envoy.transport_sockets.raw_buffer", V3.RawBuffer().packed)
    return V3.TransportSocket("envoy.transport_sockets.upstream_proxy_protocol", transport.packed)
  }

  // MARK: Endpoints

  private static func assignment(_ name: String, _ endpoints: [Endpoint]) -> V3.ClusterLoadAssignment {
    let groups = Dictionary(grouping: endpoints) { "\($0.priority) \($0.locality)" }.sorted { $0.key < $1.key }
    var assignment = V3.ClusterLoadAssignment()
    assignment.clusterName = name
    assignment.endpoints = groups.map { _, members in
      let first = members[0]
      var group = V3.LocalityLbEndpoints()
      group.locality.region = first.locality.region
      group.locality.zone = first.locality.zone
      group.locality.subZone = first.locality.subzone
      group.priority = first.priority
      if first.localityShare > 0 { group.loadBalancingWeight = Int(first.localityShare) }
      group.lbEndpoints = members.map(host)
      return group
    }
    return assignment
  }

  private static func host(_ endpoint: Endpoint) -> V3.LbEndpoint {
    var host = V3.LbEndpoint()
    host.loadBalancingWeight = Int(max(1, endpoint.weight))
    guard let mesh = endpoint.mesh else {
      host.endpoint.address = V3.Address(endpoint.address, port: endpoint.port)
      return host
    }
    host.endpoint.hostname = mesh.serverName
    host.endpoint.address.envoyInternalAddress.serverListenerName = relayName
    host.endpoint.address.envoyInternalAddress.endpointId = mesh.endpointID
    host.metadata.filterMetadata = [
      "envoy.transport_socket_match": meshMark, originalDestination: V3.Struct(["local": authority(mesh.address, mesh.port)]),
    ]
    return host
  }

  // MARK: The relay

  static let relayListener: Resource = {
    var listener = V3.Listener()
    listener.name = relayName
    listener.internalListener = .init()
    listener.listenerFilters = [V3.ListenerFilter(originalDestination, V3.OriginalDst().packed)]
    listener.filterChains = [V3.FilterChain { $0.filters = [V3.Filter(forwardingTo: [(relayName, 1)], idleTimeout: .zero)] }]
    return Resource(relayName, listener)
  }()

  static let relayCluster: Resource = {
    var cluster = V3.Cluster()
    cluster.name = relayName
    cluster.type = .originalDst
    cluster.lbPolicy = .clusterProvided
    cluster.apply(ConnectionPoolPolicy(), speaking: nil)
    return Resource(relayName, cluster)
  }()
}

extension Endpoint {
  /// Whether the endpoint's address is a DNS name.
  var needsResolver: Bool { mesh == nil && !AddressForm.isAddress(address) && !address.hasPrefix(V3.Address.unixPrefix) }
}

extension Endpoint.MeshRoute {
  var endpointID: String { "\(serverName)@\(authority(address, port))" }
}
