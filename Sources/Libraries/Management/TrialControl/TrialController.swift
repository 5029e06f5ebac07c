import Cluster
import Consensus
import FeatureSupport
import Inspection
import Membership
import MeshActors
import MeshObjects
import Networking
import Primitives
import Trials

/// Runs `TrialJudge` on the configuration role's holder: polls the nodes and commits each verdict to the Raft log.
package actor TrialController: NodeComponent {
  /// Called when this node ends a trial. It includes the change if that was promoted to a revision.
  package typealias Report = @Sendable (TrialStatus, (change: ConfigChange, reply: ConfigReply)?) -> Void

  private static let pause: Duration = .seconds(1)
  private static let writeTimeout: Duration = .seconds(5)

  private let cluster: any ClusterAccess
  private let errors: @Sendable () async -> [ActiveError]
  private let report: Report
  /// The current trial's evaluator, with the index of the Raft entry that began the trial.
  private var current: (beginning: LogIndex?, judge: TrialJudge?) = (nil, nil)
  private var nextRound: ContinuousClock.Instant = .now

  package init(cluster: any ClusterAccess, errors: @escaping @Sendable () async -> [ActiveError], report: @escaping Report) {
    self.cluster = cluster
    self.errors = errors
    self.report = report
  }

  package func run() async {
    await Reconciler(cluster, on: [.auxiliary, .objects], holding: .configuration).run {
      await round()
    } resign: {
      current = (nil, nil)
    }
  }

  /// Asks the nodes about the running trial, at most once per `pause`, and carries out the ruling.
  private func round() async -> Reconciler.Next {
    let records = TrialRecords(cluster.view.control)
    if records.beginning != current.beginning {
      current = (records.beginning, records.running.map { TrialJudge($0, at: EventLoop.monotonicNow()) })
      nextRound = .now
    }
    guard var judge = current.judge else { return .never }
    // Keep to the schedule, since the controller's own Raft entries also wake it.
    guard nextRound <= .now else { return .after(ContinuousClock.now.duration(to: nextRound)) }
    let answers = await cluster.ask(judge.questions)
    let view = cluster.view
    let gone = Set(view.members.filter { !$0.state.isLive }.map(\.name))
    var ruling = judge.rule(on: answers, gone: gone, view.control, at: EventLoop.monotonicNow())
    current.judge = judge
    if ruling.decision == .promote, let began = records.runningStatus?.began {
      ruling = judge.objection(among: await errors(), since: began) ?? ruling
    }
    // If applying the verdict fails, the next round evaluates the trial again.
    if !Task.isCancelled { try? await carryOut(ruling, of: judge.trial) }
    nextRound = .now + Self.pause
    return .after(Self.pause)
  }

  /// Commits the ruling, with the trial's objects if it is a promotion. If those are no longer valid, drops the trial instead.
  private func carryOut(_ ruling: TrialRuling, of trial: Trial) async throws {
    let view = cluster.view
    let records = TrialRecords(view.control)
    guard view.heldRoles.contains(.configuration), let status = records.runningStatus,
      let entry = records.entry(for: ruling, of: trial, at: cluster.clock.milliseconds())
    else { return }
    let isPromotion = ruling.decision == .promote
    // A promotion is validated like any change: other objects, teams and quotas may have changed meanwhile.
    let sources = isPromotion ? trial.objects.map { ConfigSource(name: $0.name, bytes: $0.bytes) } : []
    var change = ConfigChange(.apply(sources, isStrict: false), author: "\(status.author.prefix(100)), trial \(trial.number)")
    change.auxiliary = entry
    let deadline = ContinuousClock.now + Self.writeTimeout
    let reply = try await cluster.submit(change, deadline: deadline)
    if reply.isAccepted {
      guard ruling.decision != .wait else { return }
      try await cluster.catchUp(deadline: deadline)
      guard let ended = TrialRecords(cluster.view.control).statuses.first(where: { $0.number == trial.number }) else { return }
      report(ended, isPromotion ? (change, reply) : nil)
    } else if let finding = reply.findings.first(where: { $0.severity == .error && $0.code != Finding.Code.conflict }),
      isPromotion
    {
      var refusal = ruling
      refusal.decision = .drop
      refusal.reason = "the change is no longer valid: \(finding.object): \(finding.reason)"
      try await carryOut(refusal, of: trial)
    }
  }
}

extension ClusterAccess {
  /// Leaves out the nodes that do not answer.
  func ask(_ questions: [NodeName: TrialQuestion]) async -> [NodeName: TrialAnswer] {
    // Selecting the trial nodes happens only once, so it waits longer. Evaluation asks again every second.
    let timeout: Duration = questions.values.contains(where: \.isBeforeTrial) ? .seconds(8) : .seconds(3)
    let rights = view.control.rights
    return await askProxies(of: Array(questions.keys), within: timeout) { node, proxy -> TrialAnswer? in
      var question = TrafficQuestion()
      question.trial = questions[node]
      let answer = try await proxy.traffic(question).trial
      guard let grant = rights.workers[node] else { return answer }
      return answer?.confined(to: Set(grant.entries.map(\.namespace.string)))
    }
  }
}
