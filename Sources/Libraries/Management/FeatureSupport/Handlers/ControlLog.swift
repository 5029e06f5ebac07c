import AdminProtocol
import Cluster
import Consensus
import Transport

/// Commits an operator's commands to the Raft log, and waits for their effects.
package struct ControlLog {
  package static let timeout: Duration = .seconds(15)

  private let cluster: ClusterRuntime

  package init(cluster: ClusterRuntime) { self.cluster = cluster }

  /// Proposes an operator's command to the Raft log, and returns once this node's view shows the effect.
  ///
  /// Only members may propose, and a newly formed cluster may not have recorded this node's membership yet. So if there is a
  /// leader, this method first waits for that record.
  package func propose(_ command: ControlCommand) async throws -> Outcome {
    try await eventually("the cluster to take in this node") { view in
      view.raft.leader == nil || view.control.trust.nodes.contains(cluster.local.name)
    }
    return try await cluster.proposeAndCatchUp(command, within: Self.timeout)
  }

  package func commit(_ command: ControlCommand) async throws {
    switch try await propose(command) {
    case .applied, .unchanged: return
    case .invalid(let reason): throw AdminFailure.invalid(reason.words)
    case .limit(let limit): throw AdminFailure(code: .tooLarge, message: "the cluster has reached its limit on \(limit.words)")
    case .conflict, .staleEpoch: throw AdminFailure(code: .conflict, message: "the cluster changed meanwhile; try again")
    }
  }

  /// Runs the later steps of a command. Their failure also says what the earlier ones have changed.
  package func continuing<Value>(after changed: String, _ steps: () async throws -> Value) async throws -> Value {
    do { return try await steps() } catch {
      let failure = AdminFailure(error)
      // The usual words for a missing quorum say that nothing was changed.
      let hasLostQuorum = failure.code == AdminFailure.Code(.noQuorum)
      let cause = hasLostQuorum ? "the cluster has lost its quorum; see: mesh-node status" : failure.message
      throw AdminFailure(code: failure.code, message: "\(cause)\n\(changed)")
    }
  }

  package func eventually(_ what: String, _ condition: (ClusterView) async -> Bool) async throws {
    let deadline = ContinuousClock.now + Self.timeout
    while await !condition(cluster.view) {
      guard ContinuousClock.now < deadline else {
        throw AdminFailure(code: .timeout, message: "waited \(Self.timeout) for \(what); see: mesh-node status")
      }
      try await Task.sleep(for: .milliseconds(25))
    }
  }
}
