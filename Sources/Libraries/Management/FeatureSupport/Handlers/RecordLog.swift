import AdminProtocol
import Cluster
import Consensus
import MeshActors
import Primitives

/// Writes an operator's decisions about sites into the log.
struct SiteLog {
  let node: NodeServices

  /// Retries `decide` if a border node wrote concurrently. Returns once this node serves the change.
  ///
  /// - Parameter decide: nil where nothing has to change.
  func write(_ decide: (ControlState) throws -> AuxiliaryChange?) async throws {
    let deadline: ContinuousClock.Instant = .now + ControlLog.timeout
    try await node.configuration.reachDecided(deadline: deadline, includingAuxiliary: true)
    while let change = try decide(node.cluster.view.control) {
      if try await node.configuration.write(change, author: "\(node.name): site", deadline: deadline) { break }
      guard !node.cluster.view.control.meetsPreconditions(of: change) else {
        throw AdminFailure(code: .tooLarge, message: "the Raft log does not accept the record; see: mesh-node status")
      }
    }
    await node.snapshots.refresh()
  }
}
