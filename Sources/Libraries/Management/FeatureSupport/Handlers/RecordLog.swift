import AdminProtocol
import Cluster
import Consensus
import MeshActors
import Primitives

/// Writes an operator's decisions into the records of the Raft log that snapshots are made from.
package struct RecordLog: Sendable {
  private let subject: String
  private let cluster: ClusterRuntime
  private let configuration: ConfigurationClient
  private let snapshots: SnapshotPublisher

  /// - Parameter subject: follows the node's name in the author of each entry.
  package init(about subject: String, cluster: ClusterRuntime, configuration: ConfigurationClient, snapshots: SnapshotPublisher)
  {
    self.subject = subject
    self.cluster = cluster
    self.configuration = configuration
    self.snapshots = snapshots
  }

  /// Retries `decide` if another node wrote concurrently. Returns once this node serves the change.
  ///
  /// - Parameter decide: returns the change to write, or nil if nothing has to change.
  package func write(_ decide: (ControlState) throws -> AuxiliaryChange?) async throws {
    let deadline: ContinuousClock.Instant = .now + ControlLog.timeout
    try await configuration.reachDecided(deadline: deadline, includingAuxiliary: true)
    while let change = try decide(cluster.view.control) {
      if try await configuration.write(change, author: "\(cluster.local.name): \(subject)", deadline: deadline) { break }
      guard !cluster.view.control.meetsPreconditions(of: change) else {
        throw AdminFailure(code: .tooLarge, message: "the Raft log does not accept the record; see: mesh-node status")
      }
    }
    await snapshots.refresh()
  }
}
