import Cluster
import Consensus
import FeatureSupport
import Primitives

/// Proposes raising the Raft log's limit on CAs when their number approaches it.
struct AuthorityLimit: NodeComponent {
  let cluster: ClusterRuntime
  let access: any ClusterAccess
  var startPhase: StartPhase { .established }

  func run() async {
    await Reconciler(access, on: [.raft, .trust]).run {
      let view = cluster.view
      guard view.raft.leader == cluster.local.name, let raise = view.control.roomForAuthorities else { return .never }
      _ = try? await cluster.propose(.changeSettings(raise))
      return .poll(.seconds(1))
    }
  }
}
