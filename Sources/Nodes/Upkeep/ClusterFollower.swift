import Admin
import Cluster
import Consensus
import FeatureSupport
import Membership
import MeshActors
import NodeSetup
import Transport

/// Passes each change of the cluster on to the logs, the actor system, the snapshot and the fetched documents.
struct ClusterFollower: NodeComponent {
  let parts: NodeParts
  let cluster: ClusterRuntime
  let system: SocketActorSystem
  let snapshots: SnapshotPublisher
  let ownTraffic: TrafficRecorder
  let catchingUp: StartupCatchUp
  let documents: FetchedDocuments
  let firstConfiguration: FirstConfiguration

  func run() async {
    var before = cluster.view
    var news = ClusterEventLog(parts.log, node: parts.node.name, told: parts.remembered?.revision ?? .zero)
    var newMembers = NewMembers(after: parts.remembered)
    // Keep following changes during shutdown: the node serves each new revision until its last client is gone.
    for await change in cluster.changes() {
      let view = cluster.view
      news.tell(before, view)
      newMembers.tell(view, on: parts.node.name, to: parts.audit)
      let isNew = parts.startedAt.duration(to: .now) < .seconds(30)
      let events = ClusterEvents.between(before, view, isNew: isNew, at: parts.clock.milliseconds())
      if !events.isEmpty { await ownTraffic.note(catchingUp.witnessed(among: events)) }
      let hasServedRecords = view.control.auxiliary.mesh.hasOtherServedRecords(than: before.control.auxiliary.mesh)
      before = view
      if change.contains(.members) { system.update(gone: Set(view.members.filter { !$0.state.isLive }.map(\.name))) }
      if hasServedRecords || !change.isDisjoint(with: [.objects, .trust, .addresses]) {
        await snapshots.refresh()
      } else if !change.isDisjoint(with: [.registry, .members]) {
        await snapshots.workloadsMayHaveChanged()
      }
      if change.contains(.objects) {
        await documents.followConfiguration()
      }
      if view.heldRoles.contains(.configuration), view.control.revision == .zero { firstConfiguration.wakeup.signal() }
    }
  }
}
