import Cluster
import Consensus
import MeshCompiler
import MeshObjects
import Proxy

/// A feature's contribution to each snapshot. The publisher takes all inputs through these steps, in this order.
package protocol SnapshotInput: Sendable {
  /// Must only choose what to compile, since a crash here is not yet attributed to this round for a safe start.
  mutating func begin(_ round: inout SnapshotRound)
  /// Modifies the objects before they are compiled, or gives the compiler additional input.
  mutating func prepare(_ round: inout SnapshotRound, _ compiler: inout SnapshotCompiler)
  /// Reads the registry, also between rounds. Returns whether a new snapshot is due.
  mutating func follow(_ view: ClusterView, _ control: ControlState, _ compiler: inout SnapshotCompiler) -> Bool
  /// Adds to the compiled state before the proxy threads get it.
  func complete(_ state: inout ProxyState, _ round: SnapshotRound, _ compiler: SnapshotCompiler)
}

extension SnapshotInput {
  package func begin(_ round: inout SnapshotRound) {}
  package func prepare(_ round: inout SnapshotRound, _ compiler: inout SnapshotCompiler) {}
  package func follow(_ view: ClusterView, _ control: ControlState, _ compiler: inout SnapshotCompiler) -> Bool { false }
  package func complete(_ state: inout ProxyState, _ round: SnapshotRound, _ compiler: SnapshotCompiler) {}
}

/// A feature that acts on each snapshot once the proxy threads serve it.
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
  package let control: ControlState
  package let domains: WorkloadDomains
  let workloads: WorkloadNeeds
  package var contexts: WorkloadContexts
  /// All objects as the log has them.
  var stored = DecodedObjects()
  /// The objects that the compiler gets in this round.
  var objects: DecodedObjects.Change = .some(gone: [], put: [])
  var findings: [Finding] = []
  var trial: UInt64?
  var floatingHolders: [String: String] = [:]
  /// Whether the proxy threads were told to open listeners. They are not during a reload or shutdown.
  var opensListeners: Bool = false

  var hasClusterState: Bool { control.hasHistory }
}
