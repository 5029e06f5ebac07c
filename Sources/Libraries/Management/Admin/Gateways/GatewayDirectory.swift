import AdminProtocol
import Cluster
import Membership
import MeshActors
import MeshObjects
import Primitives
import Proxy
import SnapshotModel

/// Lists the gateways of the cluster, and changes those of this node.
struct GatewayDirectory {
  let node: NodeServices

  func list() -> [GatewayInfo] {
    node.cluster.view.gateways.map { record in
      let site = GatewaySite(record, hosts: record.isNodeGateway ? record.nodeAddresses : [record.address])
      return GatewayInfo(
        name: record.name, namespace: record.namespace, node: record.node.string, serviceAccount: record.serviceAccount,
        labels: record.labels.filter { !$0.key.hasPrefix(GatewayLabels.prefix) && $0.key != CanonicalLabels.nameKey },
        addresses: site.addresses,
        ports: site.targetPorts.sorted { $0.key < $1.key }.map { "\(GatewayDefinition.Port($0.key, targetPort: $0.value))" },
        health: record.health.rawValue)
    }.sorted { ($0.namespace, $0.name, $0.node) < ($1.namespace, $1.name, $1.node) }
  }

  func add(_ request: GatewayDefinition) async throws -> GatewayReply {
    var gateway = request
    gateway.addresses = request.addresses.map(AddressForm.canonical)
    do throws(GatewayDefinition.Problem) { try gateway.validate() } catch {
      throw AdminFailure.invalid("\(error.field): \(error.reason)")
    }
    guard await !node.workloads.needs.outboundPorts.keys.contains(where: { $0.description == request.key }) else {
      throw AdminFailure(code: .conflict, message: "\(node.name) has a workload \(gateway.key); give the gateway another name")
    }
    let before = await node.snapshots.serving?.unopened ?? []
    try await node.gateways.add(gateway)
    var reply = GatewayReply(message: "gateway \(gateway.key) runs on \(node.name)", open: [], problems: [])
    guard let serving = await node.snapshots.serving else { return reply }
    let snapshot = serving.snapshot
    let key = "\(gateway.key)@\(node.name)"
    let own = snapshot.gateways.filter { snapshot.workloads[snapshot.localWorkloads[$0.localWorkload].workload].key == key }
    let wanted = Set(
      own.flatMap { listener in
        (listener.bind.map { [$0] } ?? node.settings.hosts.all).map {
          GatewayBinding(port: listener.port, bind: $0, isUDP: listener.role.isUDP).name
        }
      })
    let closed = serving.unopened.filter { wanted.contains($0.address) || !before.contains($0) }
    reply.open = wanted.subtracting(serving.listeners.filter { $0.error != nil }.map(\.listener.name)).sorted()
    reply.problems = closed.map { "\($0.address) is not open for \($0.gateways.joined(separator: ", ")): \($0.reason)" }
    return reply
  }

  /// - Parameter request: its name is `namespace/name`.
  func remove(_ request: NameRequest) async throws -> AdminAPI.Reply {
    let isInFile = try await node.gateways.remove(request.name)
    return ["message": "gateway \(request.name) " + (isInFile ? "is as in the cluster file again" : "has left \(node.name)")]
  }
}
