import Cluster
import Consensus
import FeatureSupport
import Primitives

/// Writes into the log what a node that starts waits for, and when it is ready.
struct StartupLog: NodeComponent {
  let cluster: ClusterRuntime
  let log: NodeLog
  let reasonsNotReady: @Sendable () async -> [String]
  let isStopping: @Sendable () async -> Bool
  var startPhase: StartPhase { .established }

  /// Long enough for a node that joins a running cluster to find the others.
  private static let gracePeriod: Duration = .seconds(1)
  /// Once the voters are running, the election and the first certificates take less than this.
  private static let formingTime: Duration = .seconds(5)
  private static let interval: Duration = .milliseconds(200)

  /// Runs until the node is ready and has seen a quorum. With a stored configuration, it can be ready without one.
  func run() async {
    let start = ContinuousClock.now
    var formedAt = start
    var isReady = false
    var said: String?
    await Reconciler().run {
      let reasons = await reasonsNotReady()
      guard await !isStopping() else { return .done }
      let view = cluster.view
      if reasons.isEmpty, !isReady { log.info("node \(cluster.local.name) is ready") }
      isReady = isReady || reasons.isEmpty
      if isReady, view.quorum.isReachable { return .done }
      let ofVoters = view.waitForFounders ?? Self.waitForQuorum(in: view)
      if ofVoters != nil { formedAt = .now }
      let other = formedAt.duration(to: .now) < Self.formingTime ? nil : reasons.first.map { "waiting: \($0)" }
      if let wait = ofVoters ?? other, wait != said, start.duration(to: .now) >= Self.gracePeriod {
        log.info(wait)
        said = wait
      }
      return .poll(Self.interval)
    }
  }

  private static func waitForQuorum(in view: ClusterView) -> String? {
    let (isReachable, missing) = view.quorum
    guard !isReachable, !missing.isEmpty, view.exclusion == nil else { return nil }
    let voters = view.raft.configuration
    return
      "waiting for \(list(missing)): a change of the configuration needs \(voters.quorum) of the \(voters.voters.count) voters"
  }

  private static func list(_ nodes: [NodeName]) -> String { nodes.map(\.string).joined(separator: ", ") }
}
