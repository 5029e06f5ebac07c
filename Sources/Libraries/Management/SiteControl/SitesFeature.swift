import AdminProtocol
import Cluster
import Consensus
import FeatureSupport
import HTTPClient
import MeshActors
import Primitives
import Sites
import Transport

/// Pairs this cluster with other sites, and drives the border thread that carries the calls between them.
package struct SitesFeature: NodeFeature {
  static let routes: [AdminHandler<SitePairing>] = [
    AdminHandler(AdminAPI.sites) { await $0.node.list() },
    AdminHandler(AdminAPI.inviteSite) { try await $0.node.invite($1) }.audited(as: "invite-site")
      .onlyControlNodes(may: "change the cluster's sites"),
    AdminHandler(AdminAPI.joinSite) { try await $0.node.join($1) }.audited(as: "join-site")
      .onlyControlNodes(may: "change the cluster's sites"),
    AdminHandler(AdminAPI.dialSite) { try await $0.node.dial($1) }.audited(as: "dial-site")
      .onlyControlNodes(may: "change the cluster's sites"),
    AdminHandler(AdminAPI.removeSite) { try await $0.node.remove($1) }.audited(as: "remove-site")
      .onlyControlNodes(may: "change the cluster's sites"),
  ]

  private let controller: SiteController
  private let pairing: SitePairing

  /// - Parameter border: nil unless the cluster file makes this node a border.
  package init(
    _ sites: LocalSites, as border: BorderSettings?, cluster: ClusterRuntime, access: ConnectedCluster,
    system: SocketActorSystem, snapshots: SnapshotPublisher, identities: CertificateManager, storage: NodeStorage,
    clusterFilePath: String, lookUp: @escaping HTTPClient.LookUp, tell: @escaping @Sendable (Notice) -> Void
  ) {
    let surroundings = SiteController.Surroundings(
      cluster: cluster, snapshots: snapshots, identities: identities, lookUp: lookUp, storage: storage, tell: tell)
    controller = SiteController(as: border, cluster: access, sites: sites, in: surroundings)
    let configuration = ConfigurationClient(cluster: cluster, system: system)
    let log = RecordLog(about: "site", cluster: cluster, configuration: configuration, snapshots: snapshots)
    pairing = SitePairing(
      cluster: cluster, snapshots: snapshots, sites: sites, log: log, clock: access.clock, clusterFilePath: clusterFilePath)
  }

  package var component: any NodeComponent { controller }
  package var handlers: [AdminHandler<Void>] { Self.routes.map { AdminHandler<Void>($0, on: pairing) } }

  /// Joins the site that issued the token, as `site join` does.
  package func join(by token: String) async throws { _ = try await pairing.join(SiteJoinRequest(token: token)) }

  /// Whether a state of the Raft log has any other site.
  package static func hasSites(_ control: ControlState) -> Bool { !SiteRecords(control).records.isEmpty }

  // MARK: Reloads

  /// In the new process: has all nodes give up the connections that the previous process still carries.
  package func takeOverCalls() async { await controller.takeOverCalls() }

  /// In a replaced process: closes the streams of sites that have since been removed or paired again.
  package func endRemovedSites(openingKeysWith secrets: SecretSeal) async {
    await controller.endRemovedSites(openingKeysWith: secrets)
  }

  /// Returns the number of cross-site streams through this node. If that is 0, it stops accepting new ones.
  package func closeIfIdle() async -> Int { await controller.closeIfIdle() }
}
