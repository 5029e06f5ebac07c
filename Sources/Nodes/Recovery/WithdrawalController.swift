import Cluster
import Consensus
import Controllers
import Primitives
import Problems
import Synchronization

/// Does on the disk what follows when this node withdraws from its cluster: it marks the data directory, and keeps a history that is given up.
final class WithdrawalController: NodeComponent {
  /// Between two looks whether somebody has removed a lost history.
  private static let interval: Duration = .seconds(2)

  private let node: NodeRuntime
  private let history: LostHistory
  private let found: Mutex<[Problem]> = Mutex([])

  init(node: NodeRuntime) {
    self.node = node
    history = LostHistory(in: node.parts.directory)
  }

  func problems() async -> [Problem] { found.withLock { $0 } }

  func run() async {
    var mayHaveLost = true
    var isDone = false
    await Reconciler(node.access, on: .members).run {
      if !isDone, let withdrawal = node.cluster.view.withdrawal {
        do { try await follow(withdrawal) } catch {
          node.log.error("this node cannot record that it has left the cluster: \(error)")
          return .retry()
        }
        isDone = true
      }
      guard mayHaveLost else { return .never }
      let problems = history.problems()
      found.withLock { $0 = problems }
      mayHaveLost = !problems.isEmpty
      return .after(Self.interval)
    }
  }

  private func follow(_ withdrawal: Withdrawal) async throws {
    let view = node.cluster.view
    switch withdrawal {
    case .copy, .formerVoter:
      let reason = "\(view.apart ?? "") (it has revision \(view.control.revision))"
      if let path = withdrawal.mark.map({ "\(node.parts.directory)/\($0)" }), !fileExists(path) {
        try replaceFile(path, with: Array("\(reason)\n".utf8), mode: 0o600)
      }
      node.log.error(reason)
    case .diverged(let state):
      let own = Backup(
        cluster: node.file.cluster.string, node: node.node.name.string, milliseconds: node.parts.clock.milliseconds(),
        version: MeshVersion.version, state: view.control)
      if own.state.head != state.head { node.log.error(try history.keep(own, replacedBy: state)) }
      node.log.info("starting again at revision \(state.revision)")
      await node.restart(with: state)
    }
  }
}
