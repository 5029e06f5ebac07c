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
  let cluster: ClusterRuntime
  let settings: NodeSettings
  let snapshots: SnapshotPublisher
  let localWorkloads: LocalWorkloads
  let localGateways: LocalGateways
  let dedications: DedicationChanges

  func list() -> [GatewayInfo] {
    cluster.view.gateways.map { record in
      let site = GatewaySite(record, hosts: record.isNodeGateway ? record.nodeAddresses : [record.address])
      return GatewayInfo(
        name: record.name, namespace: record.namespace, node: record.node.string, serviceAccount: record.serviceAccount,
        labels: record.labels.filter { !$0.key.hasPrefix(GatewayLabels.prefix) && $0.key != CanonicalLabels.nameKey },
        addresses: site.addresses,
        ports: site.targetPorts.sorted { $0.key < $1.key }.map { "\(GatewayDefinition.Port($0.key, targetPort: $0.value))" },
        health: record.health.rawValue)
    }.sorted { ($0.namespace, $0.name, $0.node) < ($1.namespace, $1.name, $1.node) }
  }

  /// Starts a gateway on this node. The reply lists its open ports, and the ports that are not open: its own, and any that were
  /// not failing before.
  func add(_ request: GatewayDefinition) async throws -> GatewayReply {
    var gateway = request
    gateway.addresses = request.addresses.map(AddressForm.canonical)
    do throws(GatewayDefinition.Problem) { try gateway.validate() } catch {
      throw AdminFailure.invalid("\(error.field): \(error.reason)")
    }
    guard await !localWorkloads.needs.outboundPorts.keys.contains(where: { $0.description == request.key }) else {
      throw AdminFailure(
        code: .conflict, message: "\(settings.name) has a workload \(gateway.key); give the gateway another name")
    }
    let unopenedBefore = await snapshots.serving?.unopened ?? []
    try await localGateways.add(gateway)
    var reply = GatewayReply(message: "gateway \(gateway.key) runs on \(settings.name)", open: [], problems: [])
    if let served = gateway.servedGateway, await !dedications.store(served) {
      reply.problems.append(
        "the cluster has not yet stored that \(served.name) has a gateway of its own, which needs a quorum; "
          + "if this node stops before that, the default gateways serve it")
    }
    guard let serving = await snapshots.serving else { return reply }
    let snapshot = serving.snapshot
    let key = "\(gateway.key)@\(settings.name)"
    let gatewayListeners = snapshot.gateways.filter {
      snapshot.workloads[snapshot.localWorkloads[$0.localWorkload].workload].key == key
    }
    let gatewayAddresses = Set(
      gatewayListeners.flatMap { listener in
        (listener.bind.map { [$0] } ?? settings.hosts.all).map {
          GatewayBinding(port: listener.port, bind: $0, isUDP: listener.role.isUDP).name
        }
      })
    let closed = serving.unopened.filter { gatewayAddresses.contains($0.address) || !unopenedBefore.contains($0) }
    reply.open = gatewayAddresses.subtracting(serving.listeners.filter { $0.error != nil }.map(\.listener.name)).sorted()
    reply.problems += closed.map { "\($0.address) is not open for \($0.gateways.joined(separator: ", ")): \($0.reason)" }
    return reply
  }

  func remove(_ request: RemoveGatewayRequest) async throws -> AdminAPI.Reply {
    let removed: GatewayDefinition? = await localGateways.definition(of: request.name)
    if removed == nil, let name = request.gateway {
      let namespace = String(request.name.prefix { $0 != "/" })
      return ["message": try await dedications.endAbsent(ObjectKey(kind: .kubernetesGateway, namespace: namespace, name: name))]
    }
    let isInFile = try await localGateways.remove(request.name)
    var message = "gateway \(request.name) " + (isInFile ? "is as in the cluster file again" : "has left \(settings.name)")
    if let served = removed?.servedGateway, let rest = await dedications.endOwn(served) { message += "; \(rest)" }
    return ["message": message]
  }
}

extension GatewayDefinition {
  /// The Gateway to which this gateway is dedicated.
  fileprivate var servedGateway: ObjectKey? {
    guard GatewayLabels.isNamed(publishedLabels), let name = labels[GatewayLabels.gatewayName] else { return nil }
    return ObjectKey(kind: .kubernetesGateway, namespace: namespace, name: name)
  }
}
