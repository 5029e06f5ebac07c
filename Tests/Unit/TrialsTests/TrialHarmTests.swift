import Primitives
import Telemetry
import Testing

@testable import Inspection
@testable import Trials

/// Harm that the share of failures on the trial nodes does not show.
@Suite struct TrialHarmTests {
  private func pair(_ caller: String, _ called: String) -> TrialPair {
    TrialPair(.sent, from: .init(namespace: "default", name: caller), to: .init(namespace: "default", name: called))
  }

  @Test(arguments: ["behind", "before", "unrelated", "brief", "older"], [400, 500] as [UInt16])
  func `a pair of another node that begins to fail drops a change in its chain`(fault: String, status: UInt16) throws {
    var bench = try TrialBench()
    let failing = fault == "before" ? pair("edge", "client") : pair(fault == "unrelated" ? "batch" : "cart", "rates")
    func traffic(_ bench: inout TrialBench, fails: Bool) {
      bench.count(50, on: [0])
      bench.count(50, pair("web", "cart"), on: [1])
      bench.count(50, CallResult(.request, status: fails ? status : 200), failing, on: 2)
    }
    for _ in 0..<20 { traffic(&bench, fails: false) }
    bench.now = bench.now + .seconds(60)
    traffic(&bench, fails: fault == "older")
    try bench.begin()
    var steps = 0
    let ruling = try bench.run {
      steps += 1
      traffic(&$0, fails: fault != "brief" || steps <= 2)
    }
    let isHarm = fault == "behind" || fault == "before"
    #expect(
      ruling.decision == (isHarm ? .drop : .promote) && ruling.reason.hasPrefix(failing.text) == isHarm, "\(ruling.reason)")
  }

  @Test(
    arguments: [
      CallResult(.connectionEnded, cause: .idleTimeout), CallResult(.request, status: 200, flags: .upstreamRequestTimeout),
    ],
    [false, true])
  func `a timeout that cuts one call drops a change, unless it did so before`(cut: CallResult, isUsual: Bool) throws {
    var bench = try TrialBench()
    bench.count(500, on: [0])
    if isUsual { bench.count(1, cut, on: 0) }
    try bench.begin()
    bench.count(1, cut, on: 0)
    let ruling = try bench.run { $0.count(500, on: [0]) }
    #expect(ruling.decision == (isUsual ? .promote : .drop) && ruling.reason.contains("a timeout has cut 1") != isUsual)
  }

  /// The status 0 is a caller that gives up.
  @Test(arguments: [(200, 404, false), (200, 0, false), (500, 400, true), (0, 0, true)] as [(UInt16, UInt16, Bool)])
  func `a few lost successes drop a change, whatever comes in their place`(before: UInt16, after: UInt16, passes: Bool) throws {
    var bench = try TrialBench(nodes: 1)
    bench.count(960, on: [0])
    bench.count(40, CallResult(.request, status: before), on: 0)
    try bench.begin(seconds: 40)
    let ruling = try bench.run {
      $0.count(48, on: [0])
      $0.count(2, CallResult(.request, status: after), on: 0)
    }
    #expect(ruling.decision == (passes ? .promote : .drop), "\(ruling.reason)")
  }

  @Test func `what the forecast refuses is not promoted`() throws {
    var bench = try TrialBench()
    var trial = try bench.begin()
    trial.forecastRefusals = 4
    trial.allowsUntried = true
    bench.judge = TrialJudge(try Trial(decoding: trial.encoded()), at: bench.now)
    let ruling = try bench.run { $0.count(50, on: [0]) }
    #expect(ruling.decision == .drop && ruling.reason.hasPrefix("it would refuse 4 of the recorded calls"))
  }

  @Test(arguments: [(60_000, "web", true), (0, "web", false), (60_000, "ads", false)] as [(UInt64, String, Bool)])
  func `only a new error at or behind the change stops its promotion`(since: UInt64, service: String, stops: Bool) throws {
    var bench = try TrialBench()
    try bench.begin()
    _ = try bench.run { $0.count(50, on: [0]) }
    let error = ActiveError(text: "rates fails", since: since, upstream: ["default/\(service)"])
    #expect((bench.judge?.objection(among: [error], since: 55_000) != nil) == stops)
  }

  @Test(arguments: [(0, .wait), (19, .wait), (20, .drop)] as [(Int, TrialRuling.Decision)], [false, true])
  func `an error holds a promotion while the trial nodes can wait`(after: (Int, TrialRuling.Decision), isSuccessor: Bool) throws
  {
    var bench = try TrialBench()
    let trial = try bench.begin()
    _ = try bench.run { $0.count(50, on: [0]) }
    bench.now = bench.now + .seconds(after.0)
    if isSuccessor {
      bench.judge = TrialJudge(trial, at: bench.now)
      _ = try bench.rule()
    }
    #expect(try bench.rule().decision == .promote)
    let error = ActiveError(text: "rates fails", since: 60_000, upstream: ["default/web"])
    let ruling = try #require(bench.judge?.objection(among: [error], since: 55_000))
    #expect(ruling.decision == after.1 && ruling.reason.hasSuffix(error.text))
    #expect(bench.judge?.objection(among: [], since: 55_000) == nil)
  }
}
