import Primitives
import Testing

@testable import Inspection

/// Whole releases with drawn requests: their classes of status and their speed.
@Suite struct RegressionTests {
  struct Side: Sendable {
    var failing = 0.002
    var rejected = 0.0
    var redirected = 0.0
    /// The share of responses that take 2 s instead of some 7 ms, and for how many steps.
    var slow = (share: 0.01, steps: Int.max)
    var bucket = 3
    /// Where the slow responses lie.
    var slowBucket = 10
  }

  struct Kind: Sendable, CustomTestStringConvertible {
    var testDescription: String
    var old = Side()
    var new = Side()
  }

  private func step(_ side: Side, requests: Double, number: Int, _ random: inout SeededGenerator) -> ReleaseStep.Side {
    var (counts, answers, durations) = (ReleaseStep.Side(), AnswerCounts(), [UInt64](repeating: 0, count: 11))
    for _ in 0..<Int(requests + random.unit()) {
      counts.attempts += 1
      let draw = random.unit()
      if draw < side.failing {
        counts.failed += 1
        continue
      }
      let isOther = draw < side.failing + side.rejected + side.redirected
      if !isOther {
        answers.successes += 1
      } else if draw < side.failing + side.rejected {
        answers.rejections += 1
      } else {
        answers.redirects += 1
      }
      durations[number < side.slow.steps && random.chance(side.slow.share) ? side.slowBucket : side.bucket] += 1
    }
    answers.durations = DurationCounts(durations)
    counts.answers = answers
    return counts
  }

  /// By default as a Canary does it, for at most an hour.
  private func release(_ kind: Kind, rate: Double, plan: ReleasePlan? = nil, _ random: inout SeededGenerator) -> Release {
    var record = Release(canary: "shop", selector: ["version": "v1"])
    var facts = ReleaseDecision.Facts(now: 1_000_001_000, selector: ["version": "v2"])
    let plan = plan ?? ReleasePlan(weights: [10, 20, 30, 40, 50], interval: .seconds(60))
    for number in 0..<360 {
      record = ReleaseDecision(record, plan, facts).release
      guard record.phase.isUnderWay else { break }
      let share = Double(record.weight) / 100
      let counted = ReleaseStep(
        number: facts.now / 10_000, canary: step(kind.new, requests: rate * 10 * share, number: number, &random),
        primary: step(kind.old, requests: rate * 10 * (1 - share), number: number, &random))
      facts.reports = ["n1": ReleaseReport(steps: [counted])]
      facts.now += 10_000
    }
    return record
  }

  @Test(arguments: [
    Kind(
      testDescription: "a scanner and logins", old: Side(rejected: 0.3, redirected: 0.1),
      new: Side(rejected: 0.3, redirected: 0.1)),
    Kind(testDescription: "a new redirect and a slow minute", new: Side(redirected: 0.02, slow: (1, 7))),
    Kind(testDescription: "500 becomes 400", old: Side(failing: 0.12), new: Side(rejected: 0.118)),
  ])
  func `at most one in a hundred good releases is taken back`(kind: Kind) {
    var random = SeededGenerator(seed: 1)
    let phases = (0..<1_000).map { release(kind, rate: $0 % 5 == 0 ? 10 : 2, &random).phase }
    #expect(phases.count { $0 == .failed } <= 10 && phases.allSatisfy { !$0.isUnderWay }, "\(phases.count { $0 == .failed })")
  }

  @Test(arguments: [
    (Kind(testDescription: "404", new: Side(rejected: 0.998)), "got 4xx"),
    (Kind(testDescription: "301", new: Side(redirected: 0.998)), "got 3xx"),
    (Kind(testDescription: "a third is 404", new: Side(rejected: 0.33)), "got 4xx"),
    (Kind(testDescription: "404 beside a scanner", old: Side(rejected: 0.8), new: Side(rejected: 0.998)), "got 4xx"),
    (Kind(testDescription: "3xx become 4xx", old: Side(redirected: 0.3), new: Side(rejected: 0.3)), "got 4xx"),
    (Kind(testDescription: "slow", new: Side(slow: (1, .max))), "took more than"),
    (Kind(testDescription: "100 ms become 300", old: Side(bucket: 7), new: Side(bucket: 8)), "took more than 250 ms"),
    (
      Kind(testDescription: "30 % take 800 ms", old: Side(bucket: 4), new: Side(slow: (0.3, .max), bucket: 4, slowBucket: 9)),
      "took more than"
    ),
    (Kind(testDescription: "both fail", old: Side(failing: 1), new: Side(failing: 1)), "most requests fail"),
  ])
  func `no bad release is promoted`(kind: Kind, words: String) throws {
    var random = SeededGenerator(seed: 2)
    for rate in [1.0, 10] {
      let all = (0..<10).map { _ in release(kind, rate: rate, &random) }
      #expect(
        all.allSatisfy { $0.phase != .succeeded } && all.count { $0.message.contains(words) } >= 8, "\(all.map(\.message))")
      #expect(try Release(decoding: all[0].encoded) == all[0])
    }
  }

  @Test(arguments: [
    Kind(testDescription: "404", old: Side(failing: 0), new: Side(failing: 0, rejected: 0.04)),
    Kind(testDescription: "slow", old: Side(slow: (0, 0)), new: Side(slow: (0.04, .max))),
  ])
  func `a short release finds harm to one call in 25`(kind: Kind) {
    var random = SeededGenerator(seed: 3)
    let plan = ReleasePlan(weights: [50], interval: .seconds(20))
    let promoted = (0..<30).map { _ in release(kind, rate: 10, plan: plan, &random) }.filter { $0.phase == .succeeded }
    #expect(promoted.map(\.message) == [])
  }

  @Test func `a release that an objection holds is rolled back at its deadline`() {
    var random = SeededGenerator(seed: 4)
    let ended = release(Kind(testDescription: "slow", new: Side(slow: (1, .max))), rate: 10, &random)
    #expect(ended.phase == .failed && ended.message.hasPrefix("it could not go on for 600 s: inconclusive"), "\(ended.message)")
    #expect((600_000...700_000).contains(ended.changed - ended.began))
  }

  @Test(arguments: [false, true]) func `an objection that no call confirms ends a release only if a node has stopped`(
    hasStopped: Bool
  ) {
    var random = SeededGenerator(seed: 5)
    var record = Release(canary: "shop", selector: ["version": "v1"])
    var facts = ReleaseDecision.Facts(now: 1_000_001_000, selector: ["version": "v2"])
    for number in 0..<90 {
      record = ReleaseDecision(record, ReleasePlan(weights: [50], interval: .seconds(60)), facts).release
      let slow = ReleaseStep(
        number: facts.now / 10_000, canary: step(Side(slow: (1, .max)), requests: 20, number: number, &random),
        primary: step(Side(), requests: 20, number: number, &random))
      facts.reports = ["n1": ReleaseReport(steps: number < 2 ? [slow] : []), "n2": ReleaseReport(hasStopped: hasStopped)]
      facts.now += 10_000
    }
    #expect(record.phase == (hasStopped ? .failed : .progressing))
    #expect(record.message.contains("n2 stopped calling v2") == hasStopped)
  }

  @Test func `the verdict names what took the place of 2xx`() {
    let old = AnswerCounts(successes: 60, rejections: 40)
    let new = AnswerCounts(successes: 30, redirects: 28, rejections: 42)
    #expect(
      Regression.lostSuccesses.sentence(new, "here", beside: old, "there") == "28 of 100 requests got 3xx here, 0 of 100 there")
  }

  @Test func `the evidence is that of the formula, for any counts`() {
    // 20 · ln 2
    #expect(abs(Tally(requests: 10, failures: 10).evidence(beside: Tally(requests: 10)) - 13.862_943_611) < 1e-8)
    let counts: [UInt64] = [0, 1, 7, .max]
    let tallies = counts.flatMap { requests in counts.map { Tally(requests: requests, failures: $0) } }
    for own in tallies {
      #expect(own.evidence(beside: own) == 0 && own.evidence(beside: Tally()) == 0)
      #expect(tallies.allSatisfy { own.evidence(beside: $0).isFinite })
    }
  }
}
