import Networking
import SnapshotModel
import Traffic

/// The services whose endpoints must not resolve to this host, a link-local address or the cloud metadata service.
///
/// The address is judged when it is connected to, so that neither a name server nor a caller can lead a service there.
struct LocalEndpointFence: Sendable {
  static let refusal = ProxyError.ConnectFailure.notGranted("localEndpointNamespaces")

  /// Parallel to the snapshot's services.
  private let isFenced: [Bool]

  init(_ snapshot: MeshSnapshot, _ rules: HostConfinement?) {
    isFenced = snapshot.services.map { rules?.allowsLocalEndpoints(in: $0.namespace) == false }
  }

  func holds(for service: Int?) -> Bool { service.map { isFenced.indices.contains($0) && isFenced[$0] } ?? false }

  /// - Parameter endpoint: nil where the caller has chosen the address.
  func refuses(_ address: SocketAddress, of service: Int?, _ endpoint: Endpoint?) -> Bool {
    guard holds(for: service), endpoint?.isLocal != true, endpoint?.mesh == nil, endpoint?.place.gateway == nil else {
      return false
    }
    return address.ip?.inwardKind != nil
  }
}
