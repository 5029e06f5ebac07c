import Cluster
import FeatureSupport
import Glibc
import MeshActors
import Networking
import Primitives
import Proxy
import Traffic

/// Replicates the logouts of all policies outside Raft, so that they need no quorum, and persists them.
///
/// A node tells all others of a logout at once. It also compares its sets with one peer in each round, which mends what was missed.
actor Logouts {
  private let cluster: any ClusterAccess
  private let desk: SharedLoginState
  private let directory: String
  private var sets: [String: RevokedLogins] = [:]
  private var unsaved: Set<String> = []

  init(cluster: any ClusterAccess, desk: SharedLoginState, directory: String) {
    self.cluster = cluster
    self.desk = desk
    self.directory = directory
  }

  private var now: UInt64 { UInt64(max(0, cluster.clock.seconds)) }

  /// Worker nodes talk only to control nodes.
  private var peers: [NodeName] {
    let view: ClusterView = cluster.view
    return cluster.nodesInReach.filter { $0 != cluster.local.name && (!cluster.isWorker || view.isControlNode($0)) }
  }

  /// The file name is a hash, since a policy's name may be too long for one.
  private func path(of policy: String) -> String { "\(directory)/\(hexString(SHA256.hash(Array(policy.utf8)).prefix(16)))" }

  /// Loads the policy's saved logouts. The proxy threads must have them before they get the policy's cookie key.
  func load(_ policy: String) {
    guard sets[policy] == nil else { return }
    sets[policy] = RevokedLogins()
    merge(RevokedLogins(bytes: (try? readFile(path(of: policy), bytesMax: RevokedLogins.bytesMax)) ?? []), of: policy)
  }

  @discardableResult private func merge(_ news: RevokedLogins, of policy: String) -> RevokedLogins {
    load(policy)
    let before: Int = sets[policy]?.count ?? 0
    let new: RevokedLogins = sets[policy, default: RevokedLogins()].merge(news, at: now)
    guard new.count > 0 || sets[policy]?.count != before else { return new }
    desk.change { [set = sets[policy]] in $0.revoked[policy] = set }
    unsaved.insert(policy)
    return new
  }

  /// - Parameter spreads: if true, new logouts are also sent to all reachable peers before this returns.
  func add(_ news: RevokedLogins, of policy: String, spreads: Bool) async {
    let new: RevokedLogins = merge(news, of: policy)
    guard spreads, new.count > 0 else { return }
    _ = await askAll(peers) { await self.tell(new, of: policy, to: $0) }
  }

  private nonisolated func tell(_ news: RevokedLogins, of policy: String, to node: NodeName) async {
    for message in news.messages {
      try? await cluster.call(LoginActor.self, on: node, within: LoginServiceLimits.nodeTime) {
        try await $0.revoke(policy, message)
      }
    }
  }

  /// Returns the policy's logouts after a marker byte, or nothing if the caller's digest matches.
  func set(of policy: String, unless digest: [UInt8]) -> [UInt8] {
    load(policy)
    guard let own = sets[policy], own.digest(at: now) != digest else { return [] }
    return [1] + own.bytes
  }

  /// Synchronises the logout lists of these policies with one control node.
  func compare(_ policies: [String]) async {
    guard let peer = peers.filter(cluster.view.isControlNode).randomElement() else { return }
    for policy in policies {
      merge(RevokedLogins(), of: policy)
      let digest: [UInt8] = sets[policy]?.digest(at: now) ?? []
      let reply: [UInt8]? = try? await cluster.call(LoginActor.self, on: peer, within: LoginServiceLimits.nodeTime) {
        try await $0.revoked(policy, digest)
      }
      guard let reply, !reply.isEmpty else { continue }
      var theirs = RevokedLogins(bytes: Array(reply.dropFirst()))
      merge(theirs, of: policy)
      await tell(theirs.merge(sets[policy] ?? RevokedLogins(), at: now), of: policy, to: peer)
    }
  }

  /// Saves changed logout lists and drops those of policies not given. Returns the errors by policy.
  func save(keeping policies: Set<String>? = nil) -> [String: String] {
    for gone in sets.keys where policies?.contains(gone) == false && !unsaved.contains(gone) {
      sets[gone] = nil
      desk.change { $0.revoked[gone] = nil }
    }
    var problems: [String: String] = sets.filter { $0.value.count >= LoginLimits.revokedMax }.mapValues { set in
      "only the latest \(set.count) logouts are remembered; shorten defaultRefreshTokenTTL"
    }
    for policy in unsaved {
      do throws(FileError) {
        try createDirectories(directory)
        try replaceFile(path(of: policy), with: sets[policy]?.bytes ?? [], mode: 0o600)
        unsaved.remove(policy)
      } catch { problems[policy] = "its logouts cannot be kept for the next start: \(error)" }
    }
    return problems
  }
}
