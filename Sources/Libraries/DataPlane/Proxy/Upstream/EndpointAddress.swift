import Networking
import Primitives
import SnapshotModel
import Traffic

/// Where an endpoint is reached from here, and how.
struct EndpointAddress {
  var key: UpstreamKey
  var host: String
  var port: UInt16
  var security: UpstreamSecurity
  /// Other nodes always speak HTTP/2, other endpoints by the protocol of their port.
  var speaksHTTP2: Bool

  /// To an application of this node.
  init(_ inboundAdmission: InboundAdmission, in state: ServingState, http2: Bool = false) {
    key = UpstreamKey(toApplication: inboundAdmission.target.endpoint)
    (host, port) = inboundAdmission.application(in: state)
    security = .plain
    speaksHTTP2 = http2
  }

  /// Reaches a local application with the address and TLS settings that were configured for another destination.
  init(at address: SocketAddress, _ security: UpstreamSecurity, http2: Bool) {
    self.init(address.description, address.port ?? 0)
    key = UpstreamKey(toApplication: UpstreamKey.endpoint(host, 0), UpstreamKey.Security(security))
    self.security = security
    speaksHTTP2 = http2
  }

  /// Reaches the client's original destination, without TLS.
  init(_ host: String, _ port: UInt16) {
    key = UpstreamKey(toApplication: 0)
    self.host = host
    self.port = port
    security = .plain
    speaksHTTP2 = false
  }

  /// To an endpoint outside this node. A local application's address is available only through an `InboundAdmission`.
  ///
  /// - Parameter source: the calling workload, an index into the snapshot's local workloads.
  init(_ endpoint: Endpoint, in index: ClusterIndex, source: Int?, _ state: ServingState) {
    let clusters = state.snapshot.clusters
    key = UpstreamKey(to: endpoint, in: index, from: source, state)
    speaksHTTP2 = key.speaksHTTP2(clusters[index].protocol, clusters[index].connectionPool.http2)
    if key.isMesh, let mesh = endpoint.mesh {
      host = mesh.address
      port = mesh.port
      security = .mesh(mesh, source: source)
    } else if let mesh = endpoint.mesh, case .origination(let serverName, let tls) = key.security {
      host = mesh.address
      port = mesh.port
      let way = TLSCarrier.Way(
        endpoint: endpoint, source: source, service: clusters[index].service, cluster: index,
        timeout: endpoint.connectTimeout(clusters[index].connectionPool.connectTimeout))
      security = .carried(way, serverName: serverName, tls: tls)
    } else if let gateway = endpoint.place.gateway, clusters[index].tls.isIstioMutual {
      host = endpoint.address
      port = endpoint.port
      security = .gateway(gateway, source: source)
    } else {
      host = endpoint.address
      port = endpoint.port
      security = UpstreamSecurity(clusters[index].tls, host: clusters[index].host, source: source, state)
    }
  }

  /// An application that terminates TLS itself gets the caller's own connection, in the protocol of the caller's cluster.
  mutating func originateTLS(ifAskedBy index: ClusterIndex, source: Int?, at target: InboundTarget, _ state: ServingState) {
    let cluster = state.snapshot.clusters[index]
    guard cluster.tls.originates else { return }
    security = UpstreamSecurity(cluster.tls, host: cluster.host, source: source, state)
    key = UpstreamKey(toApplication: target.endpoint, UpstreamKey.Security(security))
    speaksHTTP2 = key.speaksHTTP2(cluster.protocol, cluster.connectionPool.http2)
  }
}
