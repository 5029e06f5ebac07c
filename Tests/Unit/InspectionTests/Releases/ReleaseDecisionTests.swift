import Inspection
import Primitives
import Testing

@Suite struct ReleaseDecisionTests {
  /// The log's record and the nodes' ledgers, step by step.
  private struct Run {
    var record = Release(canary: "reviews", selector: ["app": "reviews", "version": "v1"])
    var plan = ReleasePlan(weights: [10, 20, 30, 40, 50], interval: .seconds(60))
    var facts = ReleaseDecision.Facts(now: 1_000_001_000, selector: ["app": "reviews", "version": "v2"])
    var ledgers = ["n1": ReleaseCounters(), "n2": ReleaseCounters()]
    var entries: [Release] = []
    var message = ""

    mutating func decide() throws {
      facts.reports = ledgers.filter { !facts.silent.contains($0.key) }.mapValues { $0.report(after: record.judged) }
      let decision = ReleaseDecision(record, plan, facts)
      message = decision.release.message
      guard decision.needsEntry else { return }
      record = try Release(decoding: decision.release.encoded)
      #expect(record == decision.release)
      entries.append(record)
      try decide()
    }

    /// Each node makes `requests`, of which all at the canary fail or none.
    mutating func pass(_ steps: Int, requests: UInt32 = 250, fails: Bool = false, hasLeader: Bool = true) throws {
      for _ in 0..<steps {
        if hasLeader { try decide() }
        let own = requests * UInt32(record.weight) / 100
        let step = ReleaseStep(
          number: facts.now / 10_000, canary: .init(attempts: own, failed: fails ? own : 0),
          primary: .init(attempts: requests - own))
        for node in ledgers.keys { ledgers[node]?.close(step, failureLimit: plan.failureLimit) }
        facts.now += 10_000
      }
      if hasLeader { try decide() }
    }
  }

  @Test func `a good release has one entry for each weight`() throws {
    var run = Run()
    try run.pass(30)
    #expect(run.entries.map(\.weight) == [0, 10, 20, 30, 40, 50, 0])
    #expect(run.record.phase == .succeeded && run.record.primary["version"] == "v2")
  }

  @Test func `a failing release is taken back, and does not begin again by itself`() throws {
    var run = Run()
    try run.pass(20, fails: true)
    #expect(
      run.entries.map(\.phase) == [.waiting, .progressing, .progressing, .failed] && run.record.primary["version"] == "v1")
    #expect(run.message == "200 of 200 requests failed on v2, 0 of 1800 on v1")
  }

  @Test func `without traffic it stays at the first weight and says why`() throws {
    var run = Run()
    try run.pass(120, requests: 0)
    #expect(run.entries.map(\.weight) == [0, 10] && run.message == "0 of 60 requests")
  }

  @Test func `a successor reaches the same sums, and nodes stop without one`() throws {
    var (led, leaderless) = (Run(), Run())
    try led.pass(4, fails: true)
    try leaderless.decide()
    try leaderless.pass(4, fails: true, hasLeader: false)
    #expect(leaderless.ledgers.values.allSatisfy { $0.hasStopped })
    try leaderless.decide()
    #expect(leaderless.record == led.record)
  }

  @Test func `the sums are recorded before the nodes forget their steps`() throws {
    var run = Run()
    run.plan.interval = .seconds(3600)
    try run.pass(360)
    #expect(run.record.weight == 20 && run.record.judges.failures.candidate.requests == 360 * 50)
  }

  @Test func `nothing advances while a caller of weight is silent`() throws {
    var run = Run()
    try run.pass(6)
    run.facts.silent = ["n2"]
    try run.pass(12)
    #expect(run.record.weight == 20 && run.message.hasPrefix("no counts from n2"))
  }

  @Test func `suspend holds it back`() throws {
    var run = Run()
    try run.pass(1)
    run.plan.isSuspended = true
    try run.pass(10)
    #expect(run.record.phase == .waiting && run.record.weight == 10)
    try run.pass(4, fails: true)
    #expect(run.record.phase == .failed)
  }

  @Test func `a canary without a healthy endpoint fails at its deadline, also without analysis`() throws {
    var run = Run()
    (run.facts.hasHealthyCandidate, run.plan.skipsAnalysis) = (false, true)
    try run.pass(59)
    #expect(run.record.phase == .waiting)
    try run.pass(1)
    #expect(run.record.phase == .failed && run.message == "v2 has no healthy endpoint after 600 s")
  }

  @Test func `the judge takes no step that the forecast is against`() throws {
    var (good, bad) = (Run(), Run())
    (good.facts.harmOfPromotion, bad.facts.harmOfRollback) = ("a route", "no endpoint")
    try good.pass(40)
    try bad.pass(10, fails: true)
    #expect(good.message == "the promotion waits: a route" && bad.message.hasPrefix("the rollback waits: no endpoint"))
    (good.facts.harmOfPromotion, bad.facts.harmOfRollback) = (nil, nil)
    try good.decide()
    try bad.decide()
    #expect(good.record.phase == .succeeded && bad.record.phase == .failed)
    bad.facts.selector["version"] = nil
    try bad.pass(2)
    #expect(bad.record.phase == .failed, "a selector that includes the failed version begins nothing")
  }

  @Test func `another selector replaces a release, and the promoted one ends it`() throws {
    var run = Run()
    try run.pass(7)
    run.facts.selector["version"] = "v3"
    run.ledgers = [:]
    try run.decide()
    #expect(run.record.weight == 10 && run.record.names == ("v1", "v3") && run.record.judges == ReleaseJudges())
    run.facts.selector["version"] = "v1"
    try run.decide()
    #expect(run.record.phase == .failed && run.message == "the Service selects v1 again")
  }
}
