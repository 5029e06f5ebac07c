import Primitives
import SnapshotModel

/// Splits a cluster's endpoints into several clusters, called layers, so that no layer contains the same address twice.
///
/// The workloads of one node share that node's mesh port, and gRPC rejects duplicate addresses in a cluster. Layer `k`
/// therefore has only the `k`-th endpoint of each node. For a node with fewer endpoints the index wraps around, so that every
/// layer includes every node and survives the loss of one. Routes split the traffic between the layers by `weight(ofLayer:)`.
struct EndpointLayers {
  private let byAddress: [[Endpoint]]
  let count: Int

  /// Divisible by any small number of layers, so that an endpoint's weight splits evenly among them.
  private static let weightScale = 60

  init(_ endpoints: [Endpoint]) {
    let groups = Dictionary(grouping: endpoints) { authority($0.mesh?.address ?? $0.address, $0.mesh?.port ?? $0.port) }
    byAddress = groups.sorted { $0.key < $1.key }.map(\.value)
    count = byAddress.map(\.count).max() ?? 1
  }

  /// The layer's endpoints, each with its weight divided by the number of layers that contain it.
  func endpoints(ofLayer layer: Int) -> [Endpoint] {
    byAddress.map { group in
      let position = layer % group.count
      // The number of layers `k` below `count` with `k % group.count == position`.
      let appearances = (count - position + group.count - 1) / group.count
      var endpoint = group[position]
      endpoint.weight = UInt32(clamping: max(1, Int(endpoint.weight) * Self.weightScale / appearances))
      return endpoint
    }
  }

  func weight(ofLayer layer: Int) -> Int {
    max(1, endpoints(ofLayer: layer).filter { $0.priority == 0 }.reduce(0) { $0 + Int($1.weight) })
  }
}

/// A cluster and its endpoints for gRPC without a proxy.
struct GRPCCluster {
  private let cluster: Cluster
  private let snapshot: MeshSnapshot
  private let endpoints: [Endpoint]
  private let layers: EndpointLayers

  init(_ cluster: Cluster, _ snapshot: MeshSnapshot) {
    let cluster = cluster.withinSite.weighingRelease
    self.cluster = cluster
    self.snapshot = snapshot
    // gRPC has one TLS configuration for a cluster, and only the certificates of its bootstrap file.
    let inMesh = cluster.endpoints.filter { $0.mesh != nil }
    let mayLeave = inMesh.isEmpty && !snapshot.guardsEgress(of: cluster) && !cluster.tls.isIstioMutual
    let outside = cluster.endpoints.filter {
      AddressForm.isAddress($0.address) || ($0.needsResolver && cluster.endpoints.count == 1)
    }
    endpoints = if cluster.tls.isOrigination { [] } else if mayLeave { outside } else { inMesh }
    layers = EndpointLayers(endpoints.usable)
  }

  /// Each layer's share of calls. Hash balancing uses a single layer, since a hash must map to one endpoint.
  var layerShares: [Double] {
    if case .consistentHash = cluster.loadBalancer.algorithm { return [1] }
    let weights = (0..<layers.count).map { Double(layers.weight(ofLayer: $0)) }
    let total = weights.reduce(0, +)
    return weights.map { $0 / total }
  }

  func resources(named name: String, layer: Int) -> SharedResources.ClusterResources {
    var message = V3.Cluster(discovered: name)
    var assignment: Resource?
    if let named = endpoints.first, named.needsResolver {
      message.type = .logicalDns
      message.loadAssignment = V3.ClusterLoadAssignment(name, at: V3.Address(named.address, port: named.port))
    } else {
      assignment = Resource(name, Self.assignment(name, layers.endpoints(ofLayer: layer).usable))
    }
    message.apply(cluster.connectionPool, speaking: nil)
    if let policy = cluster.outlierDetection { message.outlierDetection = V3.OutlierDetection(policy) }
    if case .consistentHash = cluster.loadBalancer.algorithm { message.lbPolicy = .ringHash }
    if endpoints.allSatisfy({ $0.mesh != nil }) { message.transportSocket = meshSocket }
    let isComplete = endpoints.count == cluster.endpoints.count && cluster.discovery != .originalDestination
    return .init(
      cluster: Resource(name, message), endpoints: assignment,
      limitation: isComplete
        ? nil : "\(cluster.name): endpoints that need a proxy for their policies, TLS or address are left out")
  }

  private var meshSocket: V3.TransportSocket {
    var tls = V3.UpstreamTlsContext()
    tls.commonTlsContext = Self.workloadTLS
    // gRPC's C core ignores the successor of this field, and then accepts any peer.
    tls.commonTlsContext.validationContext.matchSubjectAltNames = snapshot.serverIdentities(of: cluster).map {
      .init(equalTo: $0)
    }
    tls.autoHostSni = true
    return V3.TransportSocket(tls: tls.packed)
  }

  static var workloadTLS: V3.CommonTlsContext {
    V3.CommonTlsContext {
      $0.tlsCertificateProviderInstance.instanceName = Bootstrap.certificateProvider
      $0.validationContext.caCertificateProviderInstance.instanceName = Bootstrap.certificateProvider
    }
  }

  /// gRPC's round robin only weights localities, so endpoints of equal weight are grouped into one locality.
  private static func assignment(_ name: String, _ endpoints: [Endpoint]) -> V3.ClusterLoadAssignment {
    let groups = Dictionary(grouping: endpoints) { "priority-\($0.priority)-weight-\($0.weight)" }.sorted { $0.key < $1.key }
    var assignment = V3.ClusterLoadAssignment()
    assignment.clusterName = name
    assignment.endpoints = groups.map { label, members in
      var group = V3.LocalityLbEndpoints()
      group.locality.subZone = label
      group.priority = members[0].priority
      group.loadBalancingWeight = Int(members[0].weight) * members.count
      group.lbEndpoints = members.map { member in
        V3.LbEndpoint {
          $0.endpoint.address = V3.Address(member.mesh?.address ?? member.address, port: member.mesh?.port ?? member.port)
          if let mesh = member.mesh { $0.endpoint.hostname = mesh.serverName }
        }
      }
      return group
    }
    return assignment
  }
}
