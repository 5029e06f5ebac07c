import Cluster
import Consensus
import Controllers
import Primitives
import Problems

/// Has the log raise its limit of CAs when they come near it. Not earlier, since nodes of earlier versions cannot follow from then on.
struct AuthorityLimit: NodeComponent {
  let cluster: ClusterRuntime
  let access: any ClusterAccess
  var startPhase: StartPhase { .established }

  func run() async {
    await Reconciler(access, on: [.raft, .trust]).run {
      let view = cluster.view
      guard view.raft.leader == cluster.local.name, let raise = view.control.roomForAuthorities else { return .never }
      if view.nodes(belowCommandVersion: raise.commandVersion).isEmpty {
        _ = try? await cluster.propose(.changeSettings(raise))
      }
      return .poll(.seconds(1))
    }
  }

  func problems() async -> [Problem] { note.map { [Problem(.settings, $0)] } ?? [] }

  private var note: String? {
    let view: ClusterView = cluster.view
    guard let raise = view.control.roomForAuthorities else { return nil }
    let behind: [NodeName] = view.nodesToUpgradeOrStart(forCommandVersion: raise.commandVersion)
    guard !behind.isEmpty else { return nil }
    return "the cluster has \(view.control.trust.anchors.count) of at most \(view.control.settings.authoritiesMax) CAs; "
      + "it takes \(ControlLimits.trustAnchorsMax) once \(behind.count) more nodes are upgraded, started or forgotten, among them "
      + behind.prefix(3).map(\.string).joined(separator: ", ")
  }
}
