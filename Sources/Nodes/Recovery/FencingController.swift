import Cluster
import Consensus
import FeatureSupport
import NodeSetup
import Primitives
import Problems
import Synchronization

/// Updates the disk when this node fences itself off from its cluster: marks the data directory, and saves any abandoned Raft
/// history.
final class FencingController: NodeComponent {
  /// How often to check whether an operator has removed a saved copy of an abandoned Raft history.
  private static let interval: Duration = .seconds(2)

  private let parts: NodeParts
  private let cluster: ClusterRuntime
  private let access: ConnectedCluster
  private let restart: @Sendable (ControlState) async -> Void
  private let history: LostHistory
  private let found: Mutex<[Problem]> = Mutex([])

  init(
    parts: NodeParts, cluster: ClusterRuntime, access: ConnectedCluster,
    restart: @escaping @Sendable (ControlState) async -> Void
  ) {
    self.parts = parts
    self.cluster = cluster
    self.access = access
    self.restart = restart
    history = LostHistory(in: parts.directory)
  }

  func problems() async -> [Problem] { found.withLock { $0 } }

  func run() async {
    // Whether a copy of an abandoned history may lie on the disk. Once none is found, the polling ends.
    var mayHaveLostHistory = true
    var hasRecordedWithdrawal = false
    await Reconciler(access, on: .members).run {
      if !hasRecordedWithdrawal, let withdrawal = cluster.view.withdrawal {
        do { try await follow(withdrawal) } catch {
          parts.log.error("this node cannot record that it has left the cluster: \(error)")
          return .retry()
        }
        hasRecordedWithdrawal = true
      }
      guard mayHaveLostHistory else { return .never }
      let problems = history.problems()
      found.withLock { $0 = problems }
      mayHaveLostHistory = !problems.isEmpty
      return .after(Self.interval)
    }
  }

  private func follow(_ withdrawal: FencingReason) async throws {
    let view = cluster.view
    switch withdrawal {
    case .copy, .formerVoter:
      let reason = "\(view.apart ?? "") (it has revision \(view.control.revision))"
      if let path = withdrawal.mark.map({ "\(parts.directory)/\($0)" }), !fileExists(path) {
        try replaceFile(path, with: Array("\(reason)\n".utf8), mode: 0o600)
      }
      parts.log.error(reason)
    case .diverged(let state):
      let own = Backup(
        cluster: parts.file.cluster.string, node: parts.node.name.string, milliseconds: parts.clock.milliseconds(),
        version: MeshVersion.version, state: view.control)
      if own.state.head != state.head { parts.log.error(try history.keep(own, replacedBy: state)) }
      parts.log.info("starting again at revision \(state.revision)")
      await restart(state)
    }
  }
}
