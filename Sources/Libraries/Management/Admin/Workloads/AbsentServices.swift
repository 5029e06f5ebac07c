import AdminProtocol
import Cluster
import Consensus
import FeatureSupport
import MeshActors
import Primitives
import SnapshotModel

/// Lists and removes the service names that still resolve after their workloads have gone.
struct AbsentServices {
  let cluster: ClusterRuntime
  let snapshots: SnapshotPublisher

  /// Time for gossip: the discovery role's holder reallocates the address until it learns that the last workload is gone.
  private static let gossipDelay: Duration = .milliseconds(300)
  private static let attemptsMax = 10

  func list() async throws -> [AbsentServiceInfo] {
    let snapshot = try await snapshots.servedSnapshot(on: cluster.local.name)
    return snapshot.names.unclaimed.sorted { $0.key < $1.key }.compactMap { host, address in
      MeshNames.service(ofHost: host, domain: snapshot.settings.domain).map {
        AbsentServiceInfo(name: $0.name, namespace: $0.namespace, address: address)
      }
    }
  }

  func forget(_ request: ForgetServiceRequest) async throws -> AdminAPI.Reply {
    let name = "\(request.name).\(request.namespace)"
    for attempt in 0..<Self.attemptsMax {
      let snapshot = try await snapshots.servedSnapshot(on: cluster.local.name)
      let host = "\(name).svc.\(snapshot.settings.domain)"
      if let service = snapshot.services.first(where: { $0.host == host && !$0.isAbsent }) {
        throw service.origin == .registration
          ? AdminFailure(code: .conflict, message: "\(name) has workloads; detach or stop them")
          : AdminFailure.invalid("\(name) is defined by an object; delete that")
      }
      guard attempt > 0 || snapshot.names.unclaimed[host] != nil else {
        throw AdminFailure(
          code: .notFound, message: "the mesh has no name '\(name.prefix(130))'; see: mesh-node services absent")
      }
      try await ControlLog(cluster: cluster).commit(
        .freeAddresses([host], epoch: cluster.view.control.roles[.discovery].epoch))
      try await Task.sleep(for: Self.gossipDelay)
      if cluster.view.control.addresses[host] == nil { return ["message": "\(name) is no name of the mesh any more"] }
    }
    throw AdminFailure(code: .conflict, message: "the node with the discovery role still knows workloads of \(name); try again")
  }
}
