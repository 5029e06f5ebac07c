import Cluster
import MeshActors
import Primitives
import Sites
import SnapshotModel
import Traffic

/// What `explain` says about calls to and from other sites.
struct SiteExplainer {
  let snapshots: SnapshotPublisher
  let otherSites: any OtherSites
  let clock: WallClock

  func ways(of explanation: Explanation, from caller: SPIFFEID) -> [String] {
    let names: Set<String> = Set(explanation.clusters.flatMap(\.endpoints).compactMap(\.site))
    return otherSites.served.filter { names.contains($0.record.name.string) }.flatMap { site in
      let name: DNSLabel = site.record.name
      guard site.status.isConnected else { return site.problems(atMilliseconds: clock.milliseconds()) }
      return [
        "site \(name) is reached through \(site.ways.map(\.string).sorted().joined(separator: ", ")) in \(site.status.roundTrip) ms, "
          + "and its own policies decide; there: mesh-node explain --as \(caller) …"
      ]
    }
  }

  /// The upstream cluster of the local service that a remote site's caller addresses; nil if the host names none.
  func cluster(of target: ExplainTarget, in namespace: String, _ snapshot: MeshSnapshot) -> ClusterIndex? {
    let labels: [Substring] = target.host.lowercased().split(separator: ".")
    guard let name = labels.first, labels.count < 3 || labels[2] == "svc" else { return nil }
    let prefix: String = "outbound|\(target.port)||\(name).\(labels.dropFirst().first ?? namespace[...]).svc."
    return snapshot.clusters.indices.first {
      snapshot.clusters.name($0).hasPrefix(prefix) && !snapshot.clusters.name($0).hasSuffix(ExportedService.suffix)
    }
  }

  /// Why a workload's port in this site would refuse a caller from another site before any policy is evaluated.
  ///
  /// - Parameter key: `namespace/name@node`
  func refusal(of caller: ExplainCaller, at key: String, port: UInt16, _ access: AccessPolicies) async -> ForeignRefusal? {
    guard caller.isForeign else { return nil }
    let isExported: Bool = await snapshots.exports.contains { service in
      service.workloads.contains { $0.ports.contains(port) && key == "\(service.namespace)/\($0.name)@\($0.node)" }
    }
    guard isExported else { return .notExported }
    return caller.peer.isGuest && !access.name(guest: caller.peer) ? .guestNotNamed : nil
  }
}
