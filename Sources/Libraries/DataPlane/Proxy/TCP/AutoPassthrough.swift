import HTTPCodec
import SnapshotModel

/// A Gateway server in AUTO_PASSTHROUGH mode, which relays the client's mutual TLS, without terminating it, to the mesh port of
/// an endpoint's node.
///
/// The gateway cannot authenticate the client. So the connection never goes directly to an application or to a server outside
/// the mesh, and never uses the gateway's identity (CVE-2021-31921). Even a connection to a workload on the gateway's own node
/// goes through the mesh port.
enum AutoPassthrough {
  /// The protocols (ALPN) by which Istio recognizes its own mutual TLS.
  private static let protocols = ["istio", "istio-peer-exchange", "istio-http/1.0", "istio-http/1.1", "istio-h2"]
    .map { Array($0.utf8) }

  /// The listener that exposes the cluster which a client asks for, and that cluster.
  static func route(
    _ hello: ClientHello, at port: GatewayPort, in snapshot: MeshSnapshot
  ) -> (listener: Int, cluster: ClusterIndex)? {
    guard hello.protocols.contains(where: protocols.contains) else { return nil }
    let name = String(decoding: hello.serverName, as: UTF8.self)
    for index in port.listeners {
      if case .autoPassthrough(let clusters) = snapshot.gateways[index].role, let cluster = clusters[name] {
        return (index, cluster)
      }
    }
    return nil
  }

  /// The keys of the endpoints that are not behind any node's mesh port.
  static func unreachableEndpoints(of cluster: Cluster) -> [UInt64] {
    cluster.endpoints.filter { $0.mesh?.isOfNode != true }.map(\.key)
  }

  /// The client's server name is that of a service, so this header tells the node which endpoint the gateway has picked.
  static func header(for endpoint: Endpoint.MeshRoute) -> [UInt8] { ProxyProtocol.header(naming: endpoint.serverName.utf8) }
}
