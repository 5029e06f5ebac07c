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
  private let sharedState: SharedLoginState
  private let directory: String
  private var sets: [String: RevokedLogins] = [:]
  private var unsaved: Set<String> = []

  init(cluster: any ClusterAccess, desk sharedState: SharedLoginState, directory: String) {
    self.cluster = cluster
    self.sharedState = sharedState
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

  /// Adds logouts to a policy's set, drops its expired ones, and passes any change on to the proxy threads.
  ///
  /// - Returns: the logouts that the set did not have yet.
  @discardableResult private func merge(_ logouts: RevokedLogins, of policy: String) -> RevokedLogins {
    load(policy)
    let formerCount: Int = sets[policy]?.count ?? 0
    let new: RevokedLogins = sets[policy, default: RevokedLogins()].merge(logouts, at: now)
    let hasChanged: Bool = new.count > 0 || sets[policy]?.count != formerCount
    guard hasChanged else { return new }
    sharedState.change { [set = sets[policy]] in $0.revoked[policy] = set }
    unsaved.insert(policy)
    return new
  }

  private func dropExpired(of policy: String) { merge(RevokedLogins(), of: policy) }

  /// - Parameter spreads: if true, new logouts are also sent to all reachable peers before this returns.
  func add(_ logouts: RevokedLogins, of policy: String, spreads: Bool) async {
    let new: RevokedLogins = merge(logouts, of: policy)
    guard spreads, new.count > 0 else { return }
    _ = await askAll(peers) { await self.tell(new, of: policy, to: $0) }
  }

  private nonisolated func tell(_ logouts: RevokedLogins, of policy: String, to node: NodeName) async {
    for message in logouts.messages {
      try? await cluster.call(LoginActor.self, on: node, within: LoginServiceLimits.nodeTime) {
        try await $0.revoke(policy, message)
      }
    }
  }

  /// Answers a peer's `compare`. The reply is empty if the peer's digest matches. Otherwise it is the byte 1 and the policy's
  /// logouts, so that an empty set can be told from a match.
  func set(of policy: String, unless digest: [UInt8]) -> [UInt8] {
    load(policy)
    guard let logouts = sets[policy], logouts.digest(at: now) != digest else { return [] }
    return [1] + logouts.bytes
  }

  /// Synchronises the logout lists of these policies with one control node.
  func compare(_ policies: [String]) async {
    guard let peer = peers.filter(cluster.view.isControlNode).randomElement() else { return }
    for policy in policies {
      dropExpired(of: policy)
      let digest: [UInt8] = sets[policy]?.digest(at: now) ?? []
      let reply: [UInt8]? = try? await cluster.call(LoginActor.self, on: peer, within: LoginServiceLimits.nodeTime) {
        try await $0.revoked(policy, digest)
      }
      guard let reply, !reply.isEmpty else { continue }
      var theirs = RevokedLogins(bytes: Array(reply.dropFirst()))
      merge(theirs, of: policy)
      // Merging into a copy of the peer's set yields the logouts that the peer lacks.
      let missingAtPeer: RevokedLogins = theirs.merge(sets[policy] ?? RevokedLogins(), at: now)
      await tell(missingAtPeer, of: policy, to: peer)
    }
  }

  /// Saves the changed logout lists, and returns the errors by policy.
  ///
  /// - Parameter policies: the policies that still exist. The saved lists of all others are dropped from memory. Nil keeps all.
  func save(keeping policies: Set<String>? = nil) -> [String: String] {
    for gone in sets.keys where policies?.contains(gone) == false && !unsaved.contains(gone) {
      sets[gone] = nil
      sharedState.change { $0.revoked[gone] = nil }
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
