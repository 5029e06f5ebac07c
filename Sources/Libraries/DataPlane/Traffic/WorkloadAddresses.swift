import SnapshotModel

/// Finds workloads by the address and port that their applications have without the mesh.
public final class WorkloadAddresses: Sendable {
  /// A workload's port as an endpoint of the service that it was registered with.
  public struct Match: Hashable, Sendable {
    public let host: [UInt8]
    public let servicePort: UInt16
    public let key: UInt64
    public let isHealthy: Bool
  }

  private struct Place: Hashable {
    let address: String
    let port: UInt16
  }

  /// The port differs from the place's where a container's is published.
  private typealias Target = (workload: WorkloadIndex, port: UInt16)

  private let snapshot: MeshSnapshot
  private let workloads: [Place: [Target]]

  private let containers: [String: WorkloadIndex]

  /// - Parameter addresses: those of a local workload that is a container. All hosts use the same, so only its own node knows them.
  public init(_ snapshot: MeshSnapshot, ofContainer addresses: (LocalWorkload) -> [String] = { _ in [] }) {
    var workloads: [Place: [Target]] = [:]
    var containers: [String: WorkloadIndex] = [:]
    for local in snapshot.localWorkloads where snapshot.workloads.indices.contains(local.workload) {
      for address in addresses(local) where !snapshot.workloads[local.workload].nodeAddresses.contains(address) {
        containers[address] = local.workload
        for port in local.ports.map(\.port) {
          workloads[Place(address: address, port: port), default: []].append((local.workload, port))
        }
      }
    }
    self.containers = containers
    for (index, facts) in snapshot.workloads.enumerated() {
      let ports = facts.hostPorts.isEmpty ? PublishedPorts.all(in: facts.labels) : facts.hostPorts.map { ($0.port, $0.port) }
      for address in facts.nodeAddresses + facts.floatingAddresses {
        for (outer, inner) in ports { workloads[Place(address: address, port: outer), default: []].append((index, inner)) }
      }
    }
    self.snapshot = snapshot
    self.workloads = workloads
  }

  /// Nil also where the caller's table does not have the workload's service, or that service does not have the port.
  ///
  /// - Parameter address: in canonical text.
  public func match(_ address: String, port: UInt16, in table: TCPRouteTable) -> Match? {
    guard let targets = workloads[Place(address: address, port: port)] else { return nil }
    let matches = targets.compactMap { match(workload: $0.workload, port: $0.port, in: table) }
    return matches.first(where: \.isHealthy) ?? matches.first
  }

  /// The workload that listens there, whoever may call it.
  public func workload(at address: String, port: UInt16) -> WorkloadIndex? {
    workloads[Place(address: address, port: port)]?.first?.workload
  }

  /// Whether the container of this host that has the address is an endpoint of the service that a caller knows by this name.
  public func isContainer(at address: String, endpointOf name: String, in table: TCPRouteTable) -> Bool {
    guard let workload = containers[address] else { return false }
    let clusters = table.ports.compactMap { $0.ownCluster(of: Array(name.utf8)) }
    return clusters.contains { snapshot.clusters[$0].endpoints.contains { $0.workload == workload } }
  }

  private func match(workload: WorkloadIndex, port: UInt16, in table: TCPRouteTable) -> Match? {
    let facts = snapshot.workloads[workload]
    guard let service = facts.service else { return nil }
    let host = Array("\(service).\(facts.namespace).svc.\(snapshot.settings.domain)".utf8)
    func match(behind services: TCPRouteTable.PortTable) -> Match? {
      guard let cluster = services.ownCluster(of: host),
        let endpoint = snapshot.clusters[cluster].endpoints.first(where: { $0.workload == workload && $0.port == port })
      else { return nil }
      return Match(host: host, servicePort: services.port, key: endpoint.key, isHealthy: endpoint.health == .healthy)
    }
    return table.port(port).flatMap(match(behind:)) ?? table.ports.lazy.compactMap(match(behind:)).first
  }
}

extension TCPRouteTable.PortTable {
  /// The cluster with all endpoints of a service, wherever its VirtualServices lead.
  public func ownCluster(of host: [UInt8]) -> ClusterIndex? {
    guard let index = hosts[host], services.indices.contains(index) else { return nil }
    return services[index].routes.last?.destinations.first?.cluster
  }
}
