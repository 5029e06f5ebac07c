import Cluster
import Consensus
import Controllers
import Primitives

/// Has the log raise its limit of CAs when they come near it.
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
