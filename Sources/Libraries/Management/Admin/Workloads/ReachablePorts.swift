import AdminProtocol
import MeshActors
import Networking
import Proxy
import SnapshotModel

extension ServedSnapshot {
  /// The ports of this host's workloads that require mutual TLS, but that other hosts can reach directly, bypassing the proxy.
  func reachablePorts(_ sockets: @autoclosure () -> ListeningSockets) -> [ReachablePort] {
    // The default requirement is strict on no port.
    let strict = snapshot.localWorkloads.filter { !$0.isGateway && $0.access.mutualTLS != MutualTLSRequirement() }
    guard !strict.isEmpty else { return [] }
    let open = sockets()
    let own = Set(listeners.compactMap(\.address))
    return strict.flatMap { local -> [ReachablePort] in
      guard let address = IPAddress(local.address), snapshot.workloads.indices.contains(local.workload) else { return [] }
      // Skip workloads in private network namespaces, whose sockets are not in the host's list.
      if PrivateNetworks.at(address) != nil { return [] }
      let facts = snapshot.workloads[local.workload]
      return local.ports.filter { local.access.mutualTLS.holds(forPort: $0.port) && !capturedPorts.contains($0.port) }
        .compactMap { port in
          // A gRPC server without a proxy demands mutual TLS itself.
          if XDSRole(labels: facts.labels) == .grpcServer, port.protocol == .grpc { return nil }
          return open.reachable(address, port: port.port, besides: own).map {
            ReachablePort(namespace: facts.namespace, workload: facts.name, address: "\($0)")
          }
        }
    }
  }
}
