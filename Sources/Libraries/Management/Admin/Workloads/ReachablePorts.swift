import AdminProtocol
import MeshActors
import Networking
import Primitives
import Proxy

extension ServedSnapshot {
  /// The restricted ports of this host's workloads that other hosts can reach around the node.
  func reachablePorts(_ sockets: @autoclosure () -> ListeningSockets) -> [ReachablePort] {
    guard !unguardedPlaces.isEmpty else { return [] }
    let open = sockets()
    let own = Set(listeners.compactMap(\.address))
    return unguardedPlaces.sorted { $0.key < $1.key }.flatMap { key, places in
      places.compactMap { place -> ReachablePort? in
        guard let address = place.ip, let port = place.port else { return nil }
        return open.reachable(address, port: port, besides: own).map { ReachablePort(key, at: $0) }
      }
    }
  }
}

extension ReachablePort {
  init(_ key: WorkloadKey, at address: SocketAddress) {
    self.init(namespace: "\(key.namespace)", workload: "\(key.name)", address: "\(address)")
  }
}
