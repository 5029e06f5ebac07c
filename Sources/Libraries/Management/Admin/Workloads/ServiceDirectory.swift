import Cluster
import Consensus
import Membership
import MeshActors
import Primitives
import SnapshotModel

/// Lists the services of the mesh with their endpoints.
struct ServiceDirectory {
  let node: NodeServices

  func services() async -> [ServiceInfo] {
    guard let snapshot = await node.snapshots.serving?.snapshot else { return [] }
    let addresses = node.cluster.view.control.addresses
    let clusters = Dictionary(grouping: snapshot.clusters) { $0.service }
    return snapshot.servicesInOrder.filter { !snapshot.services[$0].isUnlisted }.map { index in
      let service = snapshot.services[index]
      return ServiceInfo(
        name: service.name, namespace: service.namespace, host: service.host,
        ports: service.ports.map { "\($0.number)/\(service.declaration(of: $0).rawValue)" }
          + service.udpPorts.map { "\($0.number)/udp" },
        address: service.addresses.first ?? addresses[service.host].map { "\($0)" },
        endpoints: endpoints(of: index, in: clusters[index] ?? [], snapshot))
    }
  }

  /// - Parameter namespace: nil lists all.
  func services(seenFrom namespace: String?) async -> [ServiceInfo] {
    guard let namespace else { return await services() }
    let visible = Set(await node.snapshots.services(seenFrom: namespace).map { [$0.namespace, $0.host] })
    return await services().filter { visible.contains([$0.namespace, $0.host]) }
  }

  /// Also those without a port, which no service lists.
  func workloads() -> [WorkloadInfo] {
    let view = node.cluster.view
    let list = view.registry.workloads(live: view.callableNodes).filter { !$0.row.isGateway }
      .map { placed in
        let record = WorkloadRecord(placed, meshAddress: "", outboundPort: nil)
        let isListed = !record.ports.isEmpty || OtherPorts(labels: record.labels) == .named
        return WorkloadInfo(
          name: record.name, namespace: record.namespace, node: record.node.string, service: isListed ? record.service : nil,
          serviceAccount: record.serviceAccount, ports: record.ports.map(\.port), health: record.health.rawValue)
      }
    return list.sorted { ($0.namespace, $0.name, $0.node) < ($1.namespace, $1.name, $1.node) }
  }

  /// Endpoints of every port, each address of a workload once.
  private func endpoints(of service: Int, in clusters: [ClusterTable.Element], _ snapshot: MeshSnapshot) -> [EndpointInfo] {
    var seen: Set<String> = []
    var list: [EndpointInfo] = []
    let declared = snapshot.services[service].ports.map(\.number) + snapshot.services[service].udpPorts.map(\.number)
    for cluster in clusters where cluster.subset == nil {
      guard declared.isEmpty ? cluster.port == OtherPorts.number : declared.contains(cluster.port) else { continue }
      for endpoint in cluster.endpoints {
        let facts = endpoint.workload.map { snapshot.workloads[$0] }
        // Applications on loopback addresses of several hosts have the same one.
        let place = "\(facts?.key ?? "") \(AddressForm.hostPort(endpoint.address, endpoint.port))"
        guard seen.insert(place).inserted else { continue }
        list.append(
          EndpointInfo(
            workload: facts?.name ?? "-", version: facts?.version ?? "-", node: facts?.shownNode ?? "-",
            address: declared.isEmpty ? endpoint.address : AddressForm.hostPort(endpoint.address, endpoint.port),
            health: endpoint.health.rawValue,
            locality: endpoint.locality.description))
      }
    }
    return list.sorted { ($0.workload, $0.node, $0.address) < ($1.workload, $1.node, $1.address) }
  }

  /// Services that nobody would answer for without this node: their healthy instances are all there.
  func servicesLost(without name: NodeName) async -> [String] {
    await services().filter { service in
      let healthy = service.endpoints.filter { $0.health == "healthy" }
      return !healthy.isEmpty && healthy.allSatisfy { $0.node == name.string }
    }.map { "\($0.name).\($0.namespace)" }.sorted()
  }
}
