import Primitives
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

  /// For a published container port, this port differs from the host port that was called.
  private typealias Target = (workload: WorkloadIndex, port: UInt16)

  private struct Alias: Hashable {
    let namespace: String
    let name: String
  }

  private let snapshot: MeshSnapshot
  private let workloads: [Place: [Target]]
  private let containers: [String: [WorkloadIndex]]
  /// The node at each host address where host-network workloads accept calls on undeclared ports.
  private let nodes: [String: NodeName]
  /// The services that have each alias.
  private let aliases: [Alias: Set<String>]

  /// - Parameter addresses: returns the addresses of a local container. Only its own node knows them, since all hosts reuse the same ranges.
  public init(_ snapshot: MeshSnapshot, ofContainer addresses: (LocalWorkload) -> [String] = { _ in [] }) {
    var workloads: [Place: [Target]] = [:]
    var containers: [String: [WorkloadIndex]] = [:]
    for local in snapshot.localWorkloads where snapshot.workloads.indices.contains(local.workload) {
      for address in addresses(local) where !snapshot.workloads[local.workload].nodeAddresses.contains(address) {
        containers[address, default: []].append(local.workload)
        for port in local.ports.map(\.port) {
          workloads[Place(address: address, port: port), default: []].append((local.workload, port))
        }
      }
    }
    var nodes: [String: NodeName] = [:]
    var aliases: [Alias: Set<String>] = [:]
    for (index, facts) in snapshot.workloads.enumerated() {
      let ports = facts.hostPorts.isEmpty ? PublishedPorts.all(in: facts.labels) : facts.hostPorts.map { ($0.port, $0.port) }
      for address in facts.nodeAddresses + facts.floatingAddresses {
        for (outer, inner) in ports { workloads[Place(address: address, port: outer), default: []].append((index, inner)) }
        if facts.site == nil, OtherPorts(labels: facts.labels) == .addressed { nodes[address] = facts.node }
      }
      guard facts.site == nil, let service = facts.service else { continue }
      for name in ContainerLabels.aliases(in: facts.labels) {
        aliases[Alias(namespace: facts.namespace, name: name), default: []].insert(service)
      }
    }
    // If a service's own name is also another service's alias, the name refers to both.
    for service in snapshot.services where !aliases.isEmpty {
      aliases[Alias(namespace: service.namespace, name: service.name)]?.insert(service.name)
    }
    self.snapshot = snapshot
    self.workloads = workloads
    self.containers = containers
    self.nodes = nodes
    self.aliases = aliases
  }

  /// Finds the endpoint at an address; nil also if the caller cannot see its service, or the service lacks the port.
  ///
  /// - Parameters:
  ///   - address: in canonical text.
  ///   - owner: the `WorkloadFacts.key` of the workload that listens there, if the node from `nodeToAsk` has named one.
  public func match(_ address: String, port: UInt16, owner: String? = nil, in table: TCPRouteTable) -> Match? {
    let others = owner.flatMap { snapshot.workloads.index(ofKey: Array($0.utf8)) }.map { [$0] } ?? containers[address] ?? []
    let targets = workloads[Place(address: address, port: port)] ?? others.map { ($0, port) }
    let matches = targets.compactMap { match(workload: $0.workload, port: $0.port, in: table) }
    return matches.first(where: \.isHealthy) ?? matches.first
  }

  /// The node that alone knows whether one of its workloads listens at an undeclared port of its host.
  public func nodeToAsk(about address: String, port: UInt16) -> NodeName? {
    workloads[Place(address: address, port: port)] == nil ? nodes[address] : nil
  }

  /// The workload that listens there, whoever may call it.
  public func workload(at address: String, port: UInt16) -> WorkloadIndex? {
    workloads[Place(address: address, port: port)]?.first?.workload
  }

  /// The service with this Compose alias. Nil if several share it, since Docker's DNS then returns them all.
  public func service(aliased name: String, in namespace: String) -> String? {
    aliases[Alias(namespace: namespace, name: name)].flatMap { $0.count == 1 ? $0.first : nil }
  }

  /// Whether the local container at `address` is an endpoint of the service `name` in a caller's table.
  public func isContainer(at address: String, endpointOf name: String, in table: TCPRouteTable) -> Bool {
    guard let workloads = containers[address] else { return false }
    let clusters = table.ports.compactMap { $0.ownCluster(of: Array(name.utf8)) }
    return clusters.contains { snapshot.clusters[$0].endpoints.contains { $0.workload.map(workloads.contains) == true } }
  }

  private func match(workload: WorkloadIndex, port: UInt16, in table: TCPRouteTable) -> Match? {
    let facts = snapshot.workloads[workload]
    guard let service = facts.service else { return nil }
    let host = Array("\(service).\(facts.namespace).svc.\(snapshot.settings.domain)".utf8)
    func match(behind services: TCPRouteTable.PortTable) -> Match? {
      // If the service declares this port number, it maps to another target port, so it cannot reach the undeclared one.
      let isUndeclared = services.port == OtherPorts.number
      guard !isUndeclared || table.port(port)?.hosts[host] == nil, let cluster = services.ownCluster(of: host),
        let endpoint = snapshot.clusters[cluster].endpoints.first(where: {
          $0.workload == workload && (isUndeclared || $0.port == port)
        })
      else { return nil }
      return Match(
        host: host, servicePort: isUndeclared ? port : services.port, key: endpoint.key, isHealthy: endpoint.health == .healthy)
    }
    // The table for undeclared ports comes first in the list, so the reversed search tries it last.
    return table.port(port).flatMap(match(behind:)) ?? table.ports.reversed().lazy.compactMap(match(behind:)).first
  }
}

extension TCPRouteTable.PortTable {
  /// The cluster with all endpoints of a service, wherever its VirtualServices lead.
  public func ownCluster(of host: [UInt8]) -> ClusterIndex? {
    guard let index = hosts[host], services.indices.contains(index) else { return nil }
    return services[index].routes.last?.destinations.first?.cluster
  }
}
