import Networking
import SnapshotModel
import Traffic

extension WorkloadAddresses {
  /// With the addresses of the containers that are attached to this process.
  public static func onThisHost(_ snapshot: MeshSnapshot) -> WorkloadAddresses {
    WorkloadAddresses(snapshot) { local in
      local.containerNetwork?.container.map { ($0.own + $0.formerAddresses).map(\.description) } ?? []
    }
  }
}

extension LocalWorkload {
  /// Nil unless it is an attached container.
  var containerNetwork: PrivateNetwork? {
    IPAddress(address).flatMap(PrivateNetworks.at).flatMap { $0.container == nil ? nil : $0 }
  }

  /// The service that a container of a project means by one of Compose's other names for it. As in the engine, the name does not
  /// count where the service runs on this host, in networks that this container is not in.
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
