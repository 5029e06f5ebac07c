import Consensus
import Inspection
import Primitives
import Telemetry
import Testing

@testable import Trials

@Suite struct TrialJudgeTests {
  private func healthy(_ bench: inout TrialBench) { bench.count(50, on: [0, 1, 2]) }

  private func broken(_ bench: inout TrialBench) {
    bench.count(50, failed: 50, on: [0])
    bench.count(50, on: [1, 2])
  }

  @Test func `a harmless change is promoted at its end, and a broken one dropped after four steps`() throws {
    var bench = try TrialBench()
    try bench.begin()
    var other = bench
    let (good, bad) = (try bench.run(healthy), try other.run(broken))
    #expect(good.decision == .promote && good.judgedSeconds == 60)
    #expect(
      good.reason == "0 of 300 requests failed or were refused on n1, 0 of 600 on the other nodes"
        + "; bodies were not compared")
    #expect(bad.decision == .drop && bad.judgedSeconds == 40)
    #expect(
      bad.reason
        == "default/client → default/web: 200 of 200 requests failed or were refused on n1, 0 of 400 on the other nodes")
  }

  @Test func `requests that the change does not concern are no evidence`() throws {
    var bench = try TrialBench()
    try bench.begin()
    let ruling = try bench.run {
      $0.count(3, on: [0])
      $0.count(500, TrialBench.pair(.received, "db"), on: [0])
    }
    #expect(ruling.decision == .drop && ruling.reason.hasPrefix("not analyzed: 18 of 20"))
  }

  @Test(arguments: [0, 50] as [UInt64])
  func `a pair that the others hardly have is compared with its own past`(failedBefore: UInt64) throws {
    var bench = try TrialBench()
    bench.count(100, failed: failedBefore, on: [0])
    try bench.begin()
    let ruling = try bench.run {
      $0.count(1_000, failed: 500, on: [0])
      $0.count(1, on: [1])
    }
    #expect(ruling.decision == (failedBefore == 0 ? .drop : .promote))
    #expect(failedBefore > 0 || ruling.reason.hasSuffix("0 of 100 there before the trial"))
  }

  @Test(arguments: ["vanishes", "moves", "ends everywhere"])
  func `calls that vanish on the trial nodes are not promoted`(traffic: String) throws {
    var bench = try TrialBench()
    let (sent, moved) = (TrialBench.pair(.sent, "web"), TrialBench.pair(.sent, "next"))
    bench.count(50, sent, on: [0, 1, 2])
    try bench.begin()
    var steps = 0
    let ruling = try bench.run {
      healthy(&$0)
      steps += 1
      if traffic != "ends everywhere" || steps == 1 { $0.count(50, sent, on: [1, 2]) }
      if traffic == "moves" { $0.count(50, moved, on: [0]) }
    }
    #expect(ruling.decision == (traffic == "moves" ? .promote : .drop))
    #expect(traffic != "ends everywhere" || ruling.reason.hasPrefix("not tried: default/client → default/web"))
    #expect(traffic != "vanishes" || ruling.reason.hasPrefix("not analyzed: default/client → default/web was busy on n1"))
  }

  @Test(arguments: [0, 10, 50] as [UInt64])
  func `failures from just before the trial do not count against the change`(failedBefore: UInt64) throws {
    var bench = try TrialBench()
    let db = TrialBench.pair(.received, "db")
    bench.count(5_000, db, on: [0])
    bench.now = bench.now + .seconds(60)
    bench.count(50, failed: failedBefore, db, on: [0])
    try bench.begin()
    let ruling = try bench.run {
      healthy(&$0)
      $0.count(50, failed: 50, db, on: [0])
      $0.count(50, db, on: [1, 2])
    }
    #expect(ruling.decision == (failedBefore == 50 ? .promote : .drop))
  }

  @Test func `a call that has become another pair is named by both`() throws {
    var bench = try TrialBench()
    bench.count(50, TrialBench.pair(.sent, "web"), on: [0])
    try bench.begin()
    let ruling = try bench.run { $0.count(50, failed: 50, TrialBench.pair(.sent, "unlisted"), on: [0]) }
    #expect(ruling.reason.hasSuffix("in place of default/client → default/web, with 0 of 50 there before the trial"))
  }

  @Test func `what one trial has broken does not excuse the next`() throws {
    var bench = try TrialBench(nodes: 1)
    for _ in 0..<2 {
      try bench.begin()
      let ruling = try bench.run { $0.count(50, failed: 50, on: [0]) }
      #expect(ruling.decision == .drop)
      try bench.commit(bench.records.abort(by: "test", at: 6))
      bench.ledgers[0].leave()
    }
  }

  @Test(arguments: [false, true])
  func `lost routes are found although every node has requests without a route`(isBroken: Bool) throws {
    var bench = try TrialBench()
    try bench.begin()
    let ruling = try bench.run {
      $0.count(5, failed: 5, TrialBench.pair(.sent, nil), on: [0, 1, 2])
      $0.count(50, TrialBench.pair(.sent, "web"), on: [1, 2])
      $0.count(50, failed: isBroken ? 50 : 0, TrialBench.pair(.sent, isBroken ? nil : "web"), on: [0])
    }
    #expect(ruling.decision == (isBroken ? .drop : .promote))
  }

  @Test func `connections that STRICT closes count, though they are no requests`() throws {
    var bench = try TrialBench()
    try bench.begin()
    var refusals = RefusalCounts()
    let call = RefusedCall(from: .init(name: "10.0.0.9"), to: TrialBench.web.called, .mutualTLSRequired)
    refusals.add(call, count: 10, detail: "")
    let ruling = try bench.run { bench in
      healthy(&bench)
      bench.ledgers[0].count(refusals, at: bench.now)
    }
    #expect(ruling.decision == .drop && ruling.reason.hasPrefix("unknown → default/web: 40 of 40"))
  }

  @Test func `the mesh's refusals fail a trial, and a missing page does not`() throws {
    func fails(_ status: UInt16, _ flags: ResponseFlags = [], grpc: UInt8? = nil) throws -> Bool {
      var bench = try TrialBench()
      try bench.begin()
      return try bench.run { $0.count(50, CallResult(.request, status: status, grpcStatus: grpc, flags: flags), on: 0) }
        .blamesRequests
    }
    let refusals = try [fails(403), fails(401), fails(429), fails(503), fails(404, .noRouteFound), fails(200, grpc: 7)]
    let others = try [fails(200), fails(404), fails(200, grpc: 5)]
    #expect(!refusals.contains(false) && !others.contains(true))
  }

  @Test func `a successor reaches the same ruling`() throws {
    var bench = try TrialBench()
    let trial = try bench.begin(seconds: 120)
    _ = try bench.run(atMost: 5, healthy)
    let first = try bench.run(broken)
    bench.judge = TrialJudge(trial, at: bench.now)
    var second = try bench.rule()
    for _ in 0..<3 where second.decision == .wait { second = try bench.rule() }
    #expect(second == first && first.decision == .drop)
  }

  @Test func `nothing is judged while a fifth of the baseline is silent, unless it is dead`() throws {
    var bench = try TrialBench()
    healthy(&bench)
    try bench.begin()
    bench.answering.remove(2)
    let waiting = try bench.run(atMost: 6, healthy)
    #expect(waiting.decision == .wait && waiting.judgedSeconds == 0 && waiting.reason.hasPrefix("waiting for n3"))
    bench.gone = [bench.nodes[2]]
    let ruling = try bench.run(healthy)
    #expect(ruling.decision == .promote)
  }

  @Test(arguments: ["was restarted", "is not ready", "by itself", "is cut off", "does not answer", "was changed meanwhile"])
  func `a lost trial node or a changed object drops the trial`(reason: String) throws {
    var bench = try TrialBench()
    try bench.begin()
    switch reason {
    case "was restarted": bench.life = 2
    case "is not ready": bench.trouble = "a listener could not be opened"
    case "by itself": bench.isServing = false
    case "is cut off": (bench.answering, bench.gone) = ([1, 2], [bench.nodes[0]])
    case "does not answer": bench.answering = [1, 2]
    default: try bench.commit(nil, puts: [ObjectPut(key: TrialBench.key, bytes: [2])])
    }
    let ruling = try bench.run(atMost: 2, healthy)
    #expect(ruling.decision == .drop && ruling.reason.contains(reason))
  }

  @Test func `a trial that ends in doubt, or with requests that hang, is not promoted`() throws {
    var bench = try TrialBench()
    try bench.begin(seconds: 40)
    var hanging = bench
    let doubted = try bench.run { bench in
      bench.count(15, failed: 2, on: [0])
      bench.count(15, on: [1])
    }
    #expect(
      doubted.decision == .drop && doubted.reason.hasPrefix("inconclusive: default/client → default/web"), "\(doubted.reason)")
    let ruling = try hanging.run { bench in
      healthy(&bench)
      bench.ledgers[0].closeSteps(unanswered: 9, at: bench.now + .seconds(10))
    }
    #expect(ruling.decision == .drop && ruling.reason.hasPrefix("36 requests on n1 have had no response"), "\(ruling.reason)")
  }

  @Test func `every pair gets a trial node, and one without is named`() throws {
    var bench = try TrialBench(nodes: 4)
    let other = TrialPair(.sent, from: .init(namespace: "default", name: "batch"), to: TrialBench.web.called)
    bench.count(100, TrialBench.pair(.sent, "web"), on: [0, 1, 2])
    bench.count(5, other, on: [3])
    #expect(try bench.select().lives.count == 2 && bench.select().lives[bench.nodes[3]] != nil)
    try bench.begin()
    let ruling = try bench.run { $0.count(100, TrialBench.pair(.sent, "web"), on: [0, 1, 2]) }
    #expect(ruling.decision == .drop && ruling.reason.hasPrefix("not tried: default/batch → default/web had no request on n1"))
  }

  @Test(
    arguments: [(0, 50, "web", false), (0, 50, "wrong", false), (20, 20, "web", true), (0, 0, "next", true)]
      as [(UInt64, UInt64, String, Bool)])
  func `a change that turns 2xx into 4xx is dropped`(before: UInt64, after: UInt64, called: String, passes: Bool) throws {
    var bench = try TrialBench(nodes: 1)
    func count(_ rejections: UInt64, _ service: String, _ bench: inout TrialBench) {
      bench.count(50 - rejections, TrialBench.pair(.sent, service), on: [0])
      bench.count(rejections, CallResult(.request, status: 404), TrialBench.pair(.sent, service), on: 0)
    }
    count(before, "web", &bench)
    try bench.begin()
    let ruling = try bench.run { count(after, called, &$0) }
    #expect(ruling.decision == (passes ? .promote : .drop) && (passes || ruling.reason.contains("got 4xx")), "\(ruling.reason)")
  }

  @Test func `a tenth of the nodes with traffic is chosen, neither the quietest nor the busiest`() throws {
    var bench = try TrialBench(nodes: 30)
    #expect(throws: TrialSelection.Refusal.self) { try bench.select() }
    for index in 0..<21 { bench.count(UInt64(100 + index * index), on: [index]) }
    let chosen = try bench.select().lives.keys.map(\.string).sorted()
    #expect(chosen == ["n10", "n11"])
    bench.now = bench.now + .seconds(600)
    #expect(throws: TrialSelection.Refusal.self) { try bench.select() }
  }
}
