import Cluster
import Consensus
import Controllers
import Primitives

/// Writes into the log what a node that starts waits for, and when it is ready.
struct StartupLog: NodeComponent {
  let node: NodeRuntime
  var startPhase: StartPhase { .established }

  /// A node that joins a running cluster has found the others by then.
  private static let gracePeriod: Duration = .seconds(1)
  /// Once the voters run, the election and the first certificates take less.
  private static let formingTime: Duration = .seconds(5)
  private static let interval: Duration = .milliseconds(200)

  /// Until the node is ready and has seen a quorum. A node with a stored configuration is ready without one.
  func run() async {
    let start = ContinuousClock.now
    var formedAt = start
    var isReady = false
    var said: String?
    await Reconciler().run {
      let reasons = await node.reasonsNotReady
      guard await !node.isStopping else { return .done }
      let view = node.cluster.view
      if reasons.isEmpty, !isReady { node.log.info("node \(node.node.name) is ready") }
      isReady = isReady || reasons.isEmpty
      if isReady, view.quorum.isReachable { return .done }
      let ofVoters = Self.waitForFounders(in: view) ?? Self.waitForQuorum(in: view)
      if ofVoters != nil { formedAt = .now }
      let other = formedAt.duration(to: .now) < Self.formingTime ? nil : reasons.first.map { "waiting: \($0)" }
      if let wait = ofVoters ?? other, wait != said, start.duration(to: .now) >= Self.gracePeriod {
        node.log.info(wait)
        said = wait
      }
      return .poll(Self.interval)
    }
  }

  static func waitForFounders(in view: ClusterView) -> String? {
    guard !view.awaitedFounders.isEmpty else { return nil }
    return "waiting for \(list(view.awaitedFounders)): a new cluster needs all of its voters once; later a majority is enough"
  }

  private static func waitForQuorum(in view: ClusterView) -> String? {
    let (isReachable, missing) = view.quorum
    guard !isReachable, !missing.isEmpty, view.exclusion == nil else { return nil }
    let voters = view.raft.configuration
    return "waiting for \(list(missing)): changes need \(voters.quorum) of the \(voters.voters.count) voters"
  }

  private static func list(_ nodes: [NodeName]) -> String { nodes.map(\.string).joined(separator: ", ") }
}
