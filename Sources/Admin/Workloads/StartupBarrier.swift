import Cluster
import Membership
import MeshActors
import SnapshotModel

/// Holds a registered application back until its node can serve its calls.
struct StartupBarrier {
  /// From the node's start. A node that reaches nobody in this time serves what its disk remembers.
  private static let peersTimeout: Duration = .seconds(5)
  /// For a published row to get into the snapshot: one turn of the control loop, unless the compiler refuses the row.
  private static let rowTimeout: Duration = .seconds(1)
  private static let interval: Duration = .milliseconds(10)

  let node: NodeServices

  func wait(for workload: WorkloadKey) async {
    // The workload's outbound port is closed until then.
    await wait { await !node.control.isResuming }
    let deadline = node.settings.startedAt + Self.peersTimeout
    if ContinuousClock.now < deadline {
      _ = await node.catchingUp.isDone()
      await wait(until: deadline) { hasPeersRows }
      await node.snapshots.refresh()
    }
    await wait(until: .now + Self.rowTimeout) { await isServed(workload) }
  }

  /// The remembered ones lack every endpoint that has come or moved while the node was away.
  private var hasPeersRows: Bool {
    let registry = node.cluster.view.registry
    return registry.hasSynchronised || registry.ownersWithRows.allSatisfy { $0 == node.name }
  }

  private func isServed(_ workload: WorkloadKey) async -> Bool {
    guard let snapshot = await node.snapshots.serving?.snapshot else { return false }
    let key = "\(workload)@\(node.name)"
    return snapshot.localWorkloads.contains { snapshot.workloads[$0.workload].key == key }
  }

  private func wait(until deadline: ContinuousClock.Instant? = nil, for condition: () async -> Bool) async {
    while await !condition(), deadline.map({ .now < $0 }) ?? true {
      do { try await Task.sleep(for: Self.interval) } catch { return }
    }
  }
}
