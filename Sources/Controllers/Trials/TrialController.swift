import Cluster
import Consensus
import Membership
import MeshObjects
import Networking
import Primitives
import Transport
import Trials

/// Drives `TrialJudge` on the node that holds the configuration role: asks the nodes, and puts each ruling into the log.
public struct TrialController: Sendable {
  /// The end of a trial that this node has decided, with the change where it has become a revision.
  public typealias Report = @Sendable (TrialStatus, (change: ConfigChange, reply: ConfigReply)?) -> Void

  private static let pause: Duration = .seconds(1)
  private static let writeTimeout: Duration = .seconds(5)

  private let cluster: ClusterRuntime
  private let system: SocketActorSystem
  private let clock: WallClock
  private let report: Report

  public init(cluster: ClusterRuntime, system: SocketActorSystem, clock: WallClock, report: @escaping Report) {
    (self.cluster, self.system, self.clock, self.report) = (cluster, system, clock, report)
  }

  /// Runs on every node until it is cancelled at the trial's end, since the role may come to any.
  public func preside(over trial: Trial) async {
    var judge: TrialJudge?
    while !Task.isCancelled {
      if cluster.view.heldRoles.contains(.configuration) {
        var sitting = judge ?? TrialJudge(trial, at: EventLoop.monotonicNow())
        let answers = await ProxyFanOut(cluster: cluster, system: system).ask(
          sitting.questions, under: cluster.view.control.rights)
        let view = cluster.view
        let gone = Set(view.members.filter { !$0.state.isLive }.map(\.name))
        let ruling = sitting.rule(on: answers, gone: gone, view.control, at: EventLoop.monotonicNow())
        judge = sitting
        // A task of its own: the end of the trial cancels this one before the answer to the entry has come. What has failed is
        // ruled again in the next round.
        if !Task.isCancelled { _ = await Task { try await carryOut(ruling, of: trial) }.result }
      } else {
        judge = nil
      }
      try? await Task.sleep(for: Self.pause)
    }
  }

  private func carryOut(_ ruling: TrialRuling, of trial: Trial) async throws {
    let (view, client) = (cluster.view, ConfigurationClient(cluster: cluster, system: system))
    let records = TrialRecords(view.control)
    guard view.heldRoles.contains(.configuration), let status = records.runningStatus,
      let entry = records.entry(for: ruling, of: trial, at: clock.milliseconds())
    else { return }
    let isPromotion = ruling.decision == .promote
    // A promotion is validated like any change: other objects, teams and quotas may have changed meanwhile.
    let sources = isPromotion ? trial.objects.map { ConfigSource(name: $0.name, bytes: $0.bytes) } : []
    var change = ConfigChange(.apply(sources, isStrict: false), author: "\(status.author.prefix(100)), trial \(trial.number)")
    change.auxiliary = entry
    let deadline = ContinuousClock.now + Self.writeTimeout
    let reply = try await client.submit(change, deadline: deadline)
    if reply.isAccepted {
      guard ruling.decision != .wait else { return }
      try await client.reachDecided(deadline: deadline, includingAuxiliary: true)
      guard let ended = TrialRecords(cluster.view.control).statuses.first(where: { $0.number == trial.number }) else { return }
      report(ended, isPromotion ? (change, reply) : nil)
    } else if let finding = reply.findings.first(where: { $0.severity == .error && $0.code != Finding.Code.conflict }),
      isPromotion
    {
      var refusal = ruling
      (refusal.decision, refusal.reason) = (.drop, "the change is no longer valid: \(finding.object): \(finding.reason)")
      try await carryOut(refusal, of: trial)
    }
  }
}

extension ProxyFanOut {
  /// Leaves out the nodes that do not answer.
  func ask(_ questions: [NodeName: TrialQuestion], under rights: Rights) async -> [NodeName: TrialAnswer] {
    // The judge asks again in a second; the choice of nodes is made once.
    let timeout: Duration = questions.values.contains(where: \.isBeforeTrial) ? .seconds(8) : .seconds(3)
    let results = await ask(Array(questions.keys), within: timeout) { node, proxy in
      var question = TrafficQuestion()
      question.trial = questions[node]
      let answer = try await proxy.traffic(question).trial
      guard let grant = rights.workers[node] else { return answer }
      return answer?.confined(to: Set(grant.entries.map(\.namespace.string)))
    }
    return results.compactMapValues { try? $0.get() }
  }
}
