import AdminProtocol
import Cluster
import Consensus
import Membership
import MeshActors
import Primitives
import SnapshotModel

/// Lists the services of the mesh with their endpoints.
struct ServiceDirectory {
  let cluster: ClusterRuntime
  let snapshots: SnapshotPublisher

  func services() async -> [ServiceInfo] {
    guard let snapshot = await snapshots.serving?.snapshot else { return [] }
    let addresses = cluster.view.control.addresses
    let clusters = Dictionary(grouping: snapshot.clusters) { $0.service }
    let crashed = Dictionary(grouping: crashed) { "\($0.service ?? "").\($0.namespace).svc.\(snapshot.settings.domain)" }
    return snapshot.servicesInOrder.filter { !snapshot.services[$0].isUnlisted }.map { index in
      let service = snapshot.services[index]
      let lost = (crashed[service.host] ?? []).map {
        EndpointInfo(workload: $0.name, version: "-", node: $0.node, address: "-", health: $0.health, locality: "")
      }
      return ServiceInfo(
        name: service.name, namespace: service.namespace, host: service.host,
        ports: service.ports.map { "\($0.number)/\(service.declaration(of: $0).rawValue)" }
          + service.udpPorts.map { "\($0.number)/udp" },
        address: service.addresses.first ?? addresses[service.host].map { "\($0)" },
        endpoints: endpoints(of: index, in: clusters[index] ?? [], snapshot) + lost, absent: service.isAbsent ? true : nil)
    }
  }

  /// - Parameter namespace: nil lists all.
  func services(seenFrom namespace: String?) async -> [ServiceInfo] {
    guard let namespace else { return await services() }
    let visible = Set(await snapshots.services(seenFrom: namespace).map { [$0.namespace, $0.host] })
    return await services().filter { visible.contains([$0.namespace, $0.host]) }
  }

  /// Lists all workloads, including those that have no port and so belong to no service.
  func workloads() -> [WorkloadInfo] {
    let view = cluster.view
    let list = view.registry.workloads(live: view.callableNodes).filter { !$0.entry.isGateway }
      .map { placed in
        let record = WorkloadRecord(placed, meshAddress: "", outboundPort: nil)
        let isListed = !record.ports.isEmpty || OtherPorts(labels: record.labels) == .named
        return WorkloadInfo(
          name: record.name, namespace: record.namespace, node: record.node.string, service: isListed ? record.service : nil,
          serviceAccount: record.serviceAccount, ports: record.ports.map(\.port), health: record.health.rawValue)
      }
    return (list + crashed).sorted { ($0.namespace, $0.name, $0.node) < ($1.namespace, $1.name, $1.node) }
  }

  private var crashed: [WorkloadInfo] {
    cluster.view.registry.workloads(live: [], crashed: true).map {
      WorkloadInfo(
        name: $0.entry.name.string, namespace: $0.entry.namespace.string, node: $0.owner.string,
        service: $0.entry.service.string,
        serviceAccount: $0.entry.serviceAccount.string, ports: [], health: "crashed")
    }
  }

  /// The service's endpoints across all ports, listing each workload address once.
  private func endpoints(of service: Int, in clusters: [ClusterTable.Element], _ snapshot: MeshSnapshot) -> [EndpointInfo] {
    var seen: Set<String> = []
    var list: [EndpointInfo] = []
    let declared = snapshot.services[service].ports.map(\.number) + snapshot.services[service].udpPorts.map(\.number)
    // A service that declares no port has its endpoints in the cluster that stands for all other ports.
    for cluster in clusters where cluster.subset == nil {
      guard declared.isEmpty ? cluster.port == OtherPorts.number : declared.contains(cluster.port) else { continue }
      for endpoint in cluster.endpoints {
        let facts = endpoint.workload.map { snapshot.workloads[$0] }
        // Include the workload in the key, since applications on different hosts can have the same loopback address.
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

  /// The services whose healthy instances are all on the given node.
  func servicesLost(without name: NodeName) async -> [String] {
    await services().filter { service in
      let healthy = service.endpoints.filter { $0.health == "healthy" }
      return !healthy.isEmpty && healthy.allSatisfy { $0.node == name.string }
    }.map { "\($0.name).\($0.namespace)" }.sorted()
  }
}
