import Capture
import Networking
import Primitives
import SnapshotModel

/// The guards that the policies of this node's workloads ask for. A workload with a network of its own has none here.
struct WorkloadGuards {
  private(set) var all: [WorkloadKey: [PortGuard]] = [:]
  /// The restricted ports that each workload has declared, at the addresses at which the node calls them.
  private(set) var places: [WorkloadKey: [SocketAddress]] = [:]

  /// - Parameter own: where the node itself listens, as for a Sidecar's ingress listener. It applies the policies there.
  init(_ snapshot: MeshSnapshot, _ needs: WorkloadNeeds, besides own: [SocketAddress] = []) {
    for local in snapshot.localWorkloads where !local.isGateway && local.outboundPort != nil {
      let restriction: Restriction = snapshot.restriction(of: local)
      guard restriction != Restriction() || !needs.hostCaptures.isEmpty else { continue }
      let facts: WorkloadFacts = snapshot.workloads[local.workload]
      guard let key = WorkloadKey(facts), needs.captures[key] == nil, let address = IPAddress(local.address) else { continue }
      let users = needs.users[key]?.ofApplication ?? []
      // A gRPC server without a proxy takes mutual TLS and applies the policies itself.
      let isOwnDataPlane: Bool = XDSRole(labels: facts.labels) == .grpcServer
      let ports = local.ports.filter { !(isOwnDataPlane && $0.protocol == .grpc) }.map(\.port).filter { port in
        !own.contains { $0.port == port && ($0.ip == address || $0.ip?.isUnspecified == true) }
      }
      let redirected = Self.defaultEndpoints(of: local, at: restriction.ports, in: snapshot).filter { place in
        place.ip != address || !ports.contains { $0 == place.port }
      }
      let first = PortGuard(
        ports, at: address, users: users, restriction, strictPorts: local.access.mutualTLS.ports,
        capture: needs.hostCaptures[key])
      let further = redirected.map { place in
        PortGuard([place.port].compactMap(\.self), at: place.ip, users: users, Restriction(ports: .all), capture: nil)
      }
      let guards = ([first] + further).compactMap(\.self)
      guard !guards.isEmpty else { continue }
      all[key] = guards
      places[key] = (first?.declared ?? []).filter(restriction.ports.contains).map { .ip(address, port: $0) } + redirected
    }
  }

  /// The places to which the workload's Sidecar leads these ports.
  private static func defaultEndpoints(of local: LocalWorkload, at ports: PortSet, in snapshot: MeshSnapshot) -> [SocketAddress]
  {
    zip(local.ports, local.inbound).compactMap { port, cluster in
      guard ports.contains(port.port), let endpoint = cluster.flatMap({ snapshot.inbound[$0].endpoints.first }),
        let place = SocketAddress(endpoint: endpoint.address, port: endpoint.port), place.ip != nil
      else { return nil }
      return place
    }
  }
}
