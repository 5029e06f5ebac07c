import Cluster
import Consensus
import FeatureSupport
import Membership
import Networking
import Primitives
import Telemetry

/// Runs on the Raft leader and removes nodes dead for `forgetDeadNodesSeconds`, as `mesh-node node forget` does.
package struct DeadNodeRemoval: NodeComponent {
  let cluster: ClusterRuntime
  let access: ConnectedCluster
  let audit: (any AuditSink)?
  let gossipKeys: GossipKeys
  let nodeMembership: NodeMembership
  /// The settings in this node's cluster file, used if the Raft log has no such setting.
  let fileSettings: ClusterSettings
  let report: @Sendable (String) -> Void
  package var startPhase: StartPhase { .established }

  package func run() async {
    var term = cluster.view.raft.term
    var watch = DeadNodeWatch()
    await Reconciler(access, on: [.raft, .trust]).run {
      // Start counting anew whenever this node has lost the lead, has led in another term, or the setting was off.
      if period(in: term) == nil {
        term = cluster.view.raft.term
        watch = DeadNodeWatch()
      }
      guard period(in: term) != nil else { return .never }
      await forgetDue(by: &watch, in: term)
      return .poll(AdminLimits.deadNodeInterval)
    }
  }

  /// Nil unless the setting is on and this node leads in that term.
  private func period(in term: Term) -> Duration? {
    let view: ClusterView = cluster.view
    guard view.raft.leader == cluster.local.name, view.raft.term == term else { return nil }
    return fileSettings.changed(by: view.control.settings).deadNodePeriod
  }

  private func due(by watch: inout DeadNodeWatch, in term: Term) -> [NodeName] {
    guard let period = period(in: term) else { return [] }
    let view: ClusterView = cluster.view
    let lost: [(NodeName, Instant)] = view.members.filter { !$0.state.isLive }.map { ($0.name, $0.since) }
    return watch.due(
      after: period, in: view.control, live: Set(view.members.filter(\.state.isLive).map(\.name)),
      lost: Dictionary(lost) { first, _ in first }, consensus: Set(view.raft.configuration.members),
      at: EventLoop.monotonicNow()
    ).filter { !view.isInMaintenance($0) }
  }

  private func forgetDue(by watch: inout DeadNodeWatch, in term: Term) async {
    var hasForgotten: Bool = false
    do {
      // Re-evaluate after each node: forgetting one takes time, during which the next may come back.
      while let name = due(by: &watch, in: term).first {
        _ = try await nodeMembership.remove(name)
        hasForgotten = true
        report("\(name) is forgotten: it was away for longer than forgetDeadNodesSeconds")
        audit?.note("membership") { line in
          line.add("action", "forget-dead")
          line.add("name", name.string)
        }
      }
    } catch { if !Task.isCancelled { report("forgetting a dead node: \(error)") } }
    guard hasForgotten else { return }
    do { try await gossipKeys.rotateAll() } catch {
      report("forgotten nodes still know the gossip key (\(error)); run twice: mesh-node cluster rotate-gossip-key")
    }
  }
}
