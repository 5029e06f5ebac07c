import Cluster
import Consensus
import FeatureSupport
import MeshActors
import Primitives

/// Saves what this node needs to serve alone after a restart: the control state and the other nodes' registry entries.
///
/// A save normally appends only the Raft entries that were applied since the last save. Once the saved entries exceed both the
/// size of the last snapshot and `entryBytesMin`, a new snapshot replaces them. Disk writes therefore grow with the changes,
/// not with the state. A pause follows each save, so that a burst of changes is saved together.
actor LastKnownState: NodeComponent {
  nonisolated var startPhase: StartPhase { .accepting }
  private let cluster: ClusterRuntime
  private let storage: NodeStorage
  private let clock: WallClock
  /// The Raft log position of the saved state. An older state, as seen after a restart, does not overwrite it.
  private var kept: CatchUpMessage.Head
  /// Bytes of entries that may be written before the whole state is written again.
  private var entryBytesLeft = 0
  private var keptWorkloads: [UInt8]?
  private static let entryBytesMin = 256 << 10

  init(cluster: ClusterRuntime, storage: NodeStorage, clock: WallClock, remembered: ControlState?) {
    self.cluster = cluster
    self.storage = storage
    self.clock = clock
    kept = (remembered ?? ControlState()).head
    if remembered != nil, let bytes = try? storage.controlBytes() {
      entryBytesLeft = max(Self.entryBytesMin, bytes.state) - bytes.entries
    }
  }

  /// Follows the cluster until cancelled. Operators' changes are saved at once; bursty registry changes may lag a second.
  func run() async {
    async let records: Void = followRecords()
    async let entries: Void = followRegistry()
    for await _ in cluster.changes(of: [.objects, .trust, .roles, .addresses]) where !Task.isCancelled {
      let before = kept
      await saveControl()
      // Pause only after a write. Nothing is written at the start, and a pause then would delay saving the catch-up.
      if kept != before { try? await Task.sleep(for: .milliseconds(250)) }
    }
    _ = await (records, entries)
  }

  /// Saves the auxiliary records for `recover-quorum`. It does so rarely, since Leases are renewed constantly.
  private func followRecords() async {
    for await _ in cluster.changes(of: .auxiliary) where !Task.isCancelled {
      await saveControl()
      try? await Task.sleep(for: .seconds(5))
    }
  }

  private func followRegistry() async {
    for await _ in cluster.changes(of: .registry) where !Task.isCancelled {
      saveWorkloads()
      // Wait, since a new workload's entry changes after its first health check, and one write can cover both.
      try? await Task.sleep(for: .milliseconds(500))
      await saveEntries()
      try? await Task.sleep(for: .milliseconds(500))
    }
  }

  /// Hands everything to the storage thread, as the node stops.
  func save() async {
    await saveControl()
    saveWorkloads()
    await saveEntries()
  }

  /// Appends the entries that were applied since the last save, or writes a snapshot if they are unavailable or too many.
  private func saveControl() async {
    let before = kept
    let applied = await cluster.applied(after: before)
    // Stop if a concurrent call has saved the state meanwhile.
    guard kept == before else { return }
    if let applied {
      guard applied.head != kept else { return }
      let bytes = applied.entries.reduce(0) { $0 + $1.cost }
      if bytes <= entryBytesLeft {
        entryBytesLeft -= bytes
        kept = applied.head
        // After a failed write, later entries would leave a gap, so the next save writes the whole state.
        if !(await storage.keep(applied.entries)) { entryBytesLeft = 0 }
        return
      }
    }
    let control = cluster.view.control
    let needsSnapshot = control.head != kept || entryBytesLeft <= 0
    guard control.applied.index >= kept.index, needsSnapshot else { return }
    let state = control.snapshot()
    kept = control.head
    entryBytesLeft = max(Self.entryBytesMin, state.count)
    if !(await storage.keep(state)) { entryBytesLeft = 0 }
  }

  private func saveWorkloads() {
    let workloads = PreviousWorkloads(of: cluster.local.name, in: cluster.view.registry).bytes
    if workloads != keptWorkloads { storage.set(StoredFact.workloads, workloads.isEmpty ? nil : workloads) }
    keptWorkloads = workloads
  }

  private func saveEntries() async {
    await storage.keep(cluster.view.registry, wallSeconds: clock.seconds)
  }
}
