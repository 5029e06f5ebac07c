import AdminProtocol
import Cluster
import Consensus
import FeatureSupport
import KubernetesAPI
import MeshActors
import Primitives

/// Lists and revokes the recorded kubeconfigs.
struct Kubeconfigs {
  let cluster: ClusterRuntime
  let configurationClient: ConfigurationClient
  let clock: WallClock

  private var rights: Rights { cluster.view.control.rights }

  func list() -> KubeconfigList {
    let now = clock.milliseconds()
    let records = rights.kubeconfigs.map { record in
      let state = if record.isRevoked { "revoked" } else if record.hasExpired(at: now) { "expired" } else { "valid" }
      return KubeconfigInfo(
        id: record.id, state: state,
        user: record.user, role: record.role, readsSecrets: record.readsSecrets, namespaces: record.namespaces.map(\.string),
        node: record.node.string, created: UTCTime.text(milliseconds: record.createdAt),
        expires: record.expiresAt.map { UTCTime.text(milliseconds: $0) })
    }
    return KubeconfigList(kubeconfigs: records, teamNamespaces: rights.teams.sorted().map(\.string))
  }

  func revoke(_ request: NameRequest) async throws -> AdminAPI.Reply {
    try await configurationClient.reachDecided(deadline: .now + ControlLog.timeout, includingAuxiliary: true)
    guard let record = rights.kubeconfig(request.name) else {
      throw AdminFailure(
        code: .notFound, message: "there is no kubeconfig '\(request.name)'; see: mesh-node cluster kubeconfig list")
    }
    try await commit(.revokeKubeconfig(record.id)) { $0.kubeconfig(record.id)?.isRevoked != false }
    return ["message": "kubeconfig \(record.id) of \(record.user) is revoked; the objects that it has written stay"]
  }

  func release(_ request: NameRequest) async throws -> AdminAPI.Reply {
    guard let namespace = try? DNSLabel(request.name), rights.teams.contains(namespace) else {
      throw AdminFailure(
        code: .notFound, message: "'\(request.name)' is no team's namespace; see: mesh-node cluster kubeconfig list")
    }
    try await commit(.releaseNamespace(namespace)) { !$0.teams.contains(namespace) }
    return ["message": "the kubeconfigs for \(namespace) are revoked, and its objects now reach as far as an administrator's"]
  }

  /// Returns when this node has applied the change.
  func commit(_ change: RightsChange, isApplied: (Rights) -> Bool) async throws {
    let log = ControlLog(cluster: cluster)
    try await log.commit(.changeRights(change))
    try await log.eventually("the change to reach this node") { isApplied($0.control.rights) }
  }

  /// Ends the unrecorded kubeconfigs that a new one for this user replaces. Returns whether such could exist.
  func endUnrecorded(of user: APIUser) async throws -> Bool {
    guard UnrecordedKubeconfigs(in: cluster.view.control).accepts(user) else { return false }
    return try await configurationClient.write(
      UnrecordedKubeconfigs.ending(of: user), author: cluster.local.name.string, deadline: .now + ControlLog.timeout)
  }
}
