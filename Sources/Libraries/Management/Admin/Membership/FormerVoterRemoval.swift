import Cluster
import Consensus
import FeatureSupport
import Primitives
import Telemetry

/// Runs on the Raft leader and completes a quorum recovery by removing the voters that the recovery excluded.
package struct FormerVoterRemoval: NodeComponent {
  /// The time for other survivors to connect. They renew certificates signed by former voters before those CAs are removed.
  private static let arrivalTime: Duration = .seconds(3)

  let cluster: ClusterRuntime
  let access: ConnectedCluster
  let audit: (any AuditSink)?
  let gossipKeys: GossipKeys
  let nodeMembership: NodeMembership
  package var startPhase: StartPhase { .established }

  package func run() async {
    await Reconciler(access, on: .raft).run {
      let view = cluster.view
      let names = QuorumRecovery.unforgotten(in: view.control)
      guard view.raft.leader == cluster.local.name, !names.isEmpty else { return .never }
      do { try await forget(names) } catch { return .retry() }
      return .never
    }
  }

  private func forget(_ names: [NodeName]) async throws {
    try await Task.sleep(for: Self.arrivalTime)
    _ = await nodeMembership.renewal(within: AdminLimits.renewalBeforeForgetting)
    for name in names {
      // An operator may have forgotten it meanwhile, and a new node may have its name.
      _ = try await cluster.proposeHere(.forgetNode(name)) { QuorumRecovery.unforgotten(in: $0).contains(name) }
      audit?.note("membership") { line in
        line.add("action", "forget-former-voter")
        line.add("name", name.string)
      }
    }
    try await gossipKeys.rotateAll()
  }
}
