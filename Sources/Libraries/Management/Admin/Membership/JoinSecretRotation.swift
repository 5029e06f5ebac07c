import AdminProtocol
import Cluster
import Consensus
import FeatureSupport
import Membership
import MeshActors
import Primitives
import Transport

/// Gives a running cluster a new join secret.
struct JoinSecretRotation {
  let cluster: ClusterRuntime
  let system: SocketActorSystem
  let settings: NodeSettings
  let secretFiles: JoinSecretFiles
  let gossipKeys: GossipKeys

  private static let timeout: Duration = .seconds(15)

  /// Every live node saves the new secret to disk before the Raft log activates it, so that none is left without it.
  func rotate() async throws -> [String: String] {
    let present = try await presentSecret()
    let next = JoinSecret.random()
    let name = cluster.local.cluster
    let change =
      present.map { SecretSeal.change(from: $0, to: next, cluster: name) } ?? cluster.secrets.change(to: next, cluster: name)
    try secretFiles.prepare(next)
    _ = cluster.joinSecrets.take(next)
    try await hand(next, knowing: present)
    switch try await ControlLog(cluster: cluster).propose(.changeSecret(change)) {
    case .applied: break
    case .conflict: throw AdminFailure(code: .conflict, message: "another node changes the join secret at the same time")
    case let outcome: throw AdminFailure.invalid("the new join secret was refused: \(outcome.words)")
    }
    let problem = secretFiles.keep(next, isNew: true)
    let late = await nodesWithout(change.check)
    let count = try await ControlLog(cluster: cluster).continuing(
      after: "the cluster has a new join secret, but the former one may still open Secrets and gossip; repeat this command"
    ) {
      let count = try await sealSecretsAnew()
      // Rotate all gossip keys: the first was derived from the old secret, and one rotation would leave it accepted.
      try await gossipKeys.rotateAll()
      return count
    }
    var lines = [
      "the cluster has a new join secret; each running node writes it to its joinSecretFile, or says in its log why it cannot",
      "keep a copy of \(settings.joinSecretPath) with the backups that you make from now on",
    ]
    if count > 0 { lines.append("\(count) Secrets were sealed anew") }
    if let problem { lines.append(problem) }
    let away = cluster.view.members.filter { !$0.state.isLive && cluster.view.isControlNode($0.name) }.map(\.name.string)
    if !away.isEmpty {
      lines.append("\(away.joined(separator: ", ")): not running, learns it from the others when it comes back")
    }
    if !late.isEmpty {
      lines.append("\(late.map(\.string).joined(separator: ", ")) did not confirm it yet; see the log there")
    }
    return ["message": lines.joined(separator: "\n")]
  }

  /// Nil if this node has only the key of the Secrets, and not the join secret.
  private func presentSecret() async throws -> JoinSecret? {
    var view = cluster.view
    // The leader gives a new cluster its identity as soon as it has the registry entries of all nodes. Wait for that only if
    // nothing stands in its way: there is a quorum, all nodes have one secret, and all Raft members are alive.
    if view.control.identity == nil, view.quorum.isReachable, view.nodesWithAnotherSecret(than: cluster.secrets.check).isEmpty,
      view.control.configuration.members.allSatisfy(view.aliveNodes.contains)
    {
      try await ControlLog(cluster: cluster).eventually("the nodes to agree on the join secret") {
        $0.control.identity != nil
      }
      view = cluster.view
    }
    guard view.control.identity != nil else {
      throw AdminFailure(
        code: .unavailable,
        message: "the join secret can be changed once all nodes are known to each other and have one secret; "
          + "see: mesh-node status")
    }
    guard cluster.secrets.isShared else {
      throw AdminFailure(
        code: .conflict, message: "\(settings.name) has not been given the present join secret yet; try again")
    }
    return cluster.joinSecrets.joinSecret
  }

  /// Gives the new secret to all other live control nodes, sealed with the present one if this node has it.
  private func hand(_ next: JoinSecret, knowing present: JoinSecret?) async throws {
    let sealed = present.map { SecretSeal.pack(next, for: $0, cluster: cluster.local.cluster) }
    let view = cluster.view
    try await withThrowingTaskGroup(of: Void.self) { group in
      for peer in view.aliveNodes where peer != settings.name && view.isControlNode(peer) {
        group.addTask {
          _ = try await RemoteCall.with(timeout: .seconds(5)) {
            let actor = try JoinSecretActor.on(peer, using: system)
            guard let sealed else { return try await actor.keep(next.bytes) }
            return try await actor.prepare(sealed)
          }
        }
      }
      try await group.waitForAll()
    }
  }

  /// The live nodes that did not confirm in time that they have the secret with this check value.
  private func nodesWithout(_ check: [UInt8]) async -> [NodeName] {
    try? await ControlLog(cluster: cluster).eventually("the new join secret") {
      $0.nodesWithAnotherSecret(than: check).isEmpty
    }
    return cluster.view.nodesWithAnotherSecret(than: check)
  }

  private func sealSecretsAnew() async throws -> UInt64 {
    let deadline = ContinuousClock.now + Self.timeout
    while true {
      do {
        guard let holder = cluster.view.control.roles[.configuration].holder else {
          throw MeshError(.notHolder, "nobody holds the configuration role")
        }
        return try await RemoteCall.with(timeout: Self.timeout) {
          try await JoinSecretActor.on(holder, using: system).sealAnew()
        }
      } catch let error as MeshError where ContinuousClock.now < deadline && error.code != .invalid {
        try await Task.sleep(for: .milliseconds(100))
      }
    }
  }
}
