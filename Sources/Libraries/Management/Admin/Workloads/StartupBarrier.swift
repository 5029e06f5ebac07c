import Cluster
import Membership
import MeshActors
import Primitives
import SnapshotModel

/// Holds a registered application back until its node can serve its calls.
struct StartupBarrier {
  /// Measured from the node's start. A node that finds no running peer in this time serves its saved state.
  private static let absentPeersTimeout: Duration = .seconds(5)
  /// The timeout if a peer runs but is too busy to respond, as at boot. `mesh-workload@.service` waits 30 s.
  private static let busyPeersTimeout: Duration = .seconds(20)
  private static let probeInterval: Duration = .seconds(1)
  /// The wait for a registry entry to reach the snapshot: one control loop iteration, unless the compiler rejects it.
  private static let entryTimeout: Duration = .seconds(1)
  /// Back off, since a thousand applications may wait at once, and polling every 10 ms starved the compiler.
  private static let pauses = Backoff(from: .milliseconds(10), upTo: .milliseconds(500))

  let cluster: ClusterRuntime
  let settings: NodeSettings
  let snapshots: SnapshotPublisher
  let catchingUp: StartupCatchUp
  let nodeControl: any NodeControl

  /// Returns when the snapshot has the workload, or after a timeout. Soon after the node's start, it first waits for the peers'
  /// registry entries and for the current configuration.
  func wait(for workload: WorkloadKey) async {
    // The workload's outbound port stays closed until the node has finished resuming after a reload.
    await wait { await !nodeControl.isResuming }
    let age = settings.startedAt.duration(to: .now)
    if age < (hasPeersEntries ? Self.absentPeersTimeout : Self.busyPeersTimeout) {
      await waitForPeersEntries()
      _ = await catchingUp.isDone()
      await snapshots.refresh()
    }
    await wait(until: .now + Self.entryTimeout) { await isServed(workload) }
  }

  private func waitForPeersEntries() async {
    let start = settings.startedAt
    await wait(until: start + Self.absentPeersTimeout) { hasPeersEntries }
    while !hasPeersEntries, !Task.isCancelled, ContinuousClock.now < start + Self.busyPeersTimeout,
      await ReachabilityActor.anyPeerListens(cluster)
    {
      await wait(until: .now + Self.probeInterval) { hasPeersEntries }
    }
  }

  /// Whether the peers' registry entries have arrived. The saved ones miss endpoints added or moved during the downtime.
  private var hasPeersEntries: Bool {
    let registry = cluster.view.registry
    return registry.hasSynchronised || registry.ownersWithEntries.allSatisfy { $0 == settings.name }
  }

  private func isServed(_ workload: WorkloadKey) async -> Bool {
    guard let snapshot = await snapshots.serving?.snapshot else { return false }
    let key = "\(workload)@\(settings.name)"
    return snapshot.localWorkloads.contains { snapshot.workloads[$0.workload].key == key }
  }

  private func wait(until deadline: ContinuousClock.Instant? = nil, for condition: () async -> Bool) async {
    var pauses = Self.pauses
    while await !condition(), deadline.map({ .now < $0 }) ?? true {
      do { try await Task.sleep(for: pauses.next()) } catch { return }
    }
  }
}
