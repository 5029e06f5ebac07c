import Networking
import SnapshotModel
import Traffic

extension WorkloadAddresses {
  /// Builds the address table, including the containers attached to this node.
  public static func onThisHost(_ snapshot: MeshSnapshot) -> WorkloadAddresses {
    WorkloadAddresses(snapshot) { local in
      local.containerNetwork?.container.map { ($0.own + $0.formerAddresses).map(\.description) } ?? []
    }
  }
}

extension LocalWorkload {
  /// The workload's container network; nil unless it is an attached container.
  var containerNetwork: PrivateNetwork? {
    IPAddress(address).flatMap(PrivateNetworks.at).flatMap { $0.container == nil ? nil : $0 }
  }

  /// Resolves a Compose alias to a service for a container. As in Docker, the alias does not apply if the service runs on this
  /// host only in networks that the container has not joined.
  public func service(aliased name: String, in snapshot: MeshSnapshot, _ addresses: @autoclosure () -> WorkloadAddresses)
    -> String?
  {
    guard let own = containerNetwork?.container, own.isOfProject else { return nil }
    let namespace = snapshot.workloads[workload].namespace
    guard let service = addresses().service(aliased: name, in: namespace) else { return nil }
    let running = snapshot.localWorkloads.filter { other in
      let facts = snapshot.workloads[other.workload]
      return facts.service == service && facts.namespace == namespace && other.health != .leaving
    }
    let isNear = running.contains { $0.containerNetwork?.container?.address(seenBy: own) != nil }
    return running.isEmpty || isNear ? service : nil
  }
}
