import Cluster
import Consensus
import FeatureSupport
import MeshActors
import Primitives

/// Saves what this node needs to serve alone after a restart: the control state and the other nodes' registry entries.
///
/// A save normally appends only the Raft entries that were applied since the last save. Once the saved entries exceed both the
/// size of the last snapshot and `entryBytesMin`, a new snapshot replaces them. Disk writes therefore grow with the changes,
/// not with the state. A pause follows each save, so that a burst of changes is saved together, unless somebody waits for one.
actor LastKnownState: NodeComponent {
  nonisolated var startPhase: StartPhase { .accepting }
  private let cluster: ClusterRuntime
  private let storage: NodeStorage
  private let clock: WallClock
  /// The Raft log position of the saved state. An older state, as seen after a restart, does not overwrite it.
  private var kept: CatchUpMessage.Head
  /// The newest revision of the configuration that is on the disk.
  private var keptRevision: LogIndex
  /// Bytes of entries that may be written before the whole state is written again.
  private var entryBytesLeft = 0
  private var keptWorkloads: [UInt8]?
  /// The callers of `saveControl` whom the next write will answer, with its error if it fails.
  private var waiters: [UInt64: AsyncStream<(any Error)?>.Continuation] = [:]
  private var lastWaiter: UInt64 = 0
  private var isWriting: Bool = false
  private static let entryBytesMin = 256 << 10

  init(cluster: ClusterRuntime, storage: NodeStorage, clock: WallClock, remembered: ControlState?) {
    self.cluster = cluster
    self.storage = storage
    self.clock = clock
    kept = (remembered ?? ControlState()).head
    keptRevision = (remembered ?? ControlState()).revision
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
      while (try? await saveControl()) == nil, !Task.isCancelled { try? await Task.sleep(for: .seconds(5)) }
      // Pause only after a write. Nothing is written at the start, and a pause then would delay saving the catch-up.
      if kept != before { try? await Task.sleep(for: .milliseconds(250)) }
    }
    _ = await (records, entries)
  }

  /// Saves the auxiliary records for `recover-quorum`. It does so rarely, since Leases are renewed constantly.
  private func followRecords() async {
    for await _ in cluster.changes(of: .auxiliary) where !Task.isCancelled {
      try? await saveControl()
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
    // A task of its own waits for the write even if the caller is cancelled.
    await Task { try? await saveControl() }.value
    saveWorkloads()
    await saveEntries()
  }

  /// Returns once a restart would serve this revision or a later one. The node must serve the revision already.
  func awaitStored(revision: UInt64) async throws {
    guard keptRevision.number < revision else { return }
    do { try await saveControl() } catch let error as StorageError {
      if keptRevision.number < revision { throw UnstoredRevision(reason: error.description) }
    }
  }

  /// Saves what has been applied by now. Callers share writes, and a cancelled one does not wait for a stalled disk.
  private func saveControl() async throws {
    let (outcomes, waiter) = AsyncStream.makeStream(of: (any Error)?.self)
    lastWaiter += 1
    let id: UInt64 = lastWaiter
    waiters[id] = waiter
    defer { waiters[id] = nil }
    if !isWriting {
      isWriting = true
      Task { await writeForWaiters() }
    }
    for await failure in outcomes {
      if let failure { throw failure }
      return
    }
    throw CancellationError()
  }

  private func writeForWaiters() async {
    while !waiters.isEmpty {
      let answered = exchange(&waiters, with: [:])
      let revision: LogIndex = cluster.view.control.revision
      var failure: (any Error)?
      do {
        try await writeControl()
        keptRevision = max(keptRevision, revision)
      } catch {
        // A failed write may have cost earlier entries too, so the next one writes the whole state.
        entryBytesLeft = 0
        failure = error
      }
      for waiter in answered.values { waiter.yield(failure) }
    }
    isWriting = false
  }

  /// Appends the entries that were applied since the last save, or writes a snapshot if they are unavailable or too many.
  private func writeControl() async throws {
    if let applied = await cluster.applied(after: kept) {
      guard applied.head != kept else { return }
      let bytes = applied.entries.reduce(0) { $0 + $1.cost }
      if bytes <= entryBytesLeft {
        try await storage.keep(applied.entries)
        entryBytesLeft -= bytes
        kept = applied.head
        return
      }
    }
    let control = cluster.view.control
    let needsSnapshot = control.head != kept || entryBytesLeft <= 0
    guard control.applied.index >= kept.index, needsSnapshot else { return }
    let state = control.snapshot()
    try await storage.keep(state)
    kept = control.head
    entryBytesLeft = max(Self.entryBytesMin, state.count)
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
