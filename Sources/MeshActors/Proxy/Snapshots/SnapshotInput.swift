import Cluster
import Consensus
import MeshCompiler
import MeshObjects
import Proxy

/// A feature's contribution to each snapshot. The publisher takes all inputs through these steps, in this order.
package protocol SnapshotInput: Sendable {
  /// Runs before the round counts for a safe start, so it only chooses what the round is about.
  mutating func begin(_ round: inout SnapshotRound)
  /// Changes the objects on their way to the compiler, or tells the compiler something of its own.
  mutating func prepare(_ round: inout SnapshotRound, _ compiler: inout SnapshotCompiler)
  /// Reads the registry, also between rounds. Returns whether a new snapshot is due.
  mutating func follow(_ view: ClusterView, _ control: ControlState, _ compiler: inout SnapshotCompiler) -> Bool
  /// Adds to the compiled state, before the workers get it.
  func complete(_ state: inout ProxyState, _ round: SnapshotRound, _ compiler: SnapshotCompiler)
}

extension SnapshotInput {
  package func begin(_ round: inout SnapshotRound) {}
  package func prepare(_ round: inout SnapshotRound, _ compiler: inout SnapshotCompiler) {}
  package func follow(_ view: ClusterView, _ control: ControlState, _ compiler: inout SnapshotCompiler) -> Bool { false }
  package func complete(_ state: inout ProxyState, _ round: SnapshotRound, _ compiler: SnapshotCompiler) {}
}

/// A feature that acts on each snapshot once the workers serve it.
package protocol SnapshotSubscriber: Sendable {
  /// Does what has to be done before the revision counts as served.
  nonisolated(nonsending) func willAnnounce(
    _ served: inout ServedSnapshot, _ round: SnapshotRound, _ compiler: SnapshotCompiler) async
  /// Runs when `SnapshotPublisher.serving` has the snapshot.
  func didAnnounce(_ round: SnapshotRound, _ compiler: SnapshotCompiler)
}

extension SnapshotSubscriber {
  package nonisolated(nonsending) func willAnnounce(_: inout ServedSnapshot, _: SnapshotRound, _: SnapshotCompiler) async {}
  package func didAnnounce(_ round: SnapshotRound, _ compiler: SnapshotCompiler) {}
}

extension Wakeup: SnapshotSubscriber {
  package func didAnnounce(_ round: SnapshotRound, _ compiler: SnapshotCompiler) { signal() }
}

/// What one snapshot is made from, and what the inputs have noted about it.
package struct SnapshotRound {
  let control: ControlState
  /// The rights in the log, also while `control` is the state that the node remembers from its last run.
  let rights: Rights
  let domains: WorkloadDomains
  let workloads: WorkloadNeeds
  var contexts: WorkloadContexts
  /// All objects as the log has them.
  var stored: DecodedObjects = .init()
  /// The objects that the compiler gets in this round.
  var objects: DecodedObjects.Change = .some(gone: [], put: [])
  var findings: [Finding] = []
  var trial: UInt64?
  var floatingHolders: [String: String] = [:]
  /// The workers have been told to open listeners, which they are not at a reload or a stop.
  var opensListeners: Bool = false

  var hasClusterState: Bool { control.applied.index > .zero }
}
