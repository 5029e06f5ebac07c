import Primitives
import TestSupport
import Testing

@testable import Inspection

@Suite struct JudgeTests {
  private let words = (baseline: "v1", candidate: "v2")

  private func judge(_ steps: [(UInt64, UInt64, UInt64, UInt64)]) -> Judge {
    steps.reduce(into: Judge()) {
      $0.observe(candidate: Tally(requests: $1.0, failures: $1.1), baseline: Tally(requests: $1.2, failures: $1.3))
    }
  }

  @Test func `four bad steps take back, and three do not`() {
    let bad: (UInt64, UInt64, UInt64, UInt64) = (50, 50, 450, 0)
    #expect(judge([bad, bad, bad]).verdict(needing: 60, words).decision == .object)
    #expect(
      judge([bad, bad, bad, bad]).verdict(needing: 60, words)
        == Verdict(.takeBack, "200 of 200 requests failed on v2, 0 of 1800 on v1"))
  }

  @Test func `few requests are a reason to wait`() {
    #expect(judge([(41, 0, 400, 0)]).verdict(needing: 60, words) == Verdict(.wait, "41 of 60 requests"))
  }

  @Test func `an outage of both sides raises no doubt`() {
    #expect(judge(Array(repeating: (50, 50, 450, 450), count: 20)).doubt == 0)
  }

  @Test func `the doubt is the evidence of top, in the counts that the verdict prints`() {
    let steps = judge(Array(repeating: (10, 3, 10, 0), count: 3))
    #expect(steps.doubt == Tally(requests: 30, failures: 9).evidence(beside: Tally(requests: 30)))
    #expect(steps.verdict(needing: 0, words).sentence == "inconclusive: 9 of 30 requests failed on v2, 0 of 30 on v1")
  }

  @Test func `a rare kind of request that always fails is rolled back`() {
    #expect(judge((0..<39).map { (6, $0 % 7 == 3 ? 2 : 0, 55, 0) }).verdict(needing: 60, words).decision == .takeBack)
  }

  @Test func `the record of the last release keeps its doubt and its counts`() throws {
    var writer = ByteWriter()
    for score in [0.5, 0.5, 3.5, 3.5, 3.5, 0] { writer.uint64(score.bitPattern) }
    for count: UInt64 in [100, 20, 900, 0] { writer.varint(count) }
    var reader = ByteReader(writer.bytes)
    #expect(
      try Judge(from: &reader).verdict(needing: 60, words)
        == Verdict(.object, "inconclusive: 20 of 100 requests failed on v2, 0 of 900 on v1"))
  }

  struct Cell: Sendable, CustomTestStringConvertible {
    var primary: Double
    var canary: Double
    var stalls = false
    /// Percent of the releases that are taken back, at 1, 10 and 100 requests a second.
    var takenBack: [ClosedRange<Double>] = [0...1, 0...1, 0...1]
    var testDescription: String { "primary \(primary), canary \(canary)\(stalls ? ", stalls" : "")" }
  }

  @Test(arguments: [
    Cell(primary: 0.008, canary: 0.008), Cell(primary: 0.03, canary: 0.03), Cell(primary: 0.001, canary: 0.001, stalls: true),
    Cell(primary: 0.001, canary: 0.02, takenBack: [20...36, 70...84, 98...100]),
    Cell(primary: 0.001, canary: 0.05, takenBack: [97...100, 99...100, 100...100]),
    Cell(primary: 0.001, canary: 1, takenBack: [100...100, 100...100, 100...100]),
  ])
  func `good releases pass and bad ones are taken back`(cell: Cell) {
    var random = SeededGenerator(seed: 1)
    // Where nearly none is taken back, only many releases tell 1 % from chance.
    let releases = cell.canary == cell.primary ? 1_000 : 200
    for (rate, expected) in sampled(zip([1.0, 10, 100], cell.takenBack)) {
      let takenBack = (0..<releases).count { _ in isTakenBack(cell, rate: rate, &random) }
      #expect(expected.contains(100 * Double(takenBack) / Double(releases)), "\(takenBack) of \(releases) at \(rate) a second")
    }
  }

  /// Five weights of at least a minute, for at most two hours.
  private func isTakenBack(_ cell: Cell, rate: Double, _ random: inout SeededGenerator) -> Bool {
    var (judge, weight, steps, carried) = (Judge(), 1, 0, [0.0, 0.0])
    for _ in 0..<720 {
      func side(_ index: Int, share: Double, failing: Double) -> Tally {
        // Every ten minutes a version fails all requests for up to 5 s, over two steps.
        let stall = cell.stalls && random.chance(1.0 / 60) ? random.unit() / 2 : 0
        let now = stall * random.unit()
        let failing = min(1, failing + carried[index] + now)
        carried[index] = stall - now
        let failures = poisson(rate * 10 * share * failing, &random)
        return Tally(requests: failures + poisson(rate * 10 * share * (1 - failing), &random), failures: failures)
      }
      let share = Double(weight) / 10
      judge.observe(
        candidate: side(0, share: share, failing: cell.canary), baseline: side(1, share: 1 - share, failing: cell.primary))
      steps += 1
      let doubt = judge.doubt
      if doubt >= Tally.clearEvidence { return true }
      guard steps >= 6, doubt < Tally.weakEvidence, judge.candidate.requests >= 60 * weight else { continue }
      if weight == 5 { return false }
      (weight, steps) = (weight + 1, 0)
    }
    return false
  }

  /// By inversion; from a mean of 50 on, by a bell of the same mean and variance.
  private func poisson(_ mean: Double, _ random: inout SeededGenerator) -> UInt64 {
    if mean >= 50 { return UInt64(mean + 0.5 + (random.unit() + random.unit() + random.unit() - 1.5) * 2 * mean.squareRoot()) }
    let x = mean / 1024
    var term = 1 - x + x * x / 2 - x * x * x / 6
    var (squarings, count, left) = (0, 0.0, random.unit())
    while squarings < 10 { (term, squarings) = (term * term, squarings + 1) }
    while left > term, count < 200 {
      (left, count) = (left - term, count + 1)
      term *= mean / count
    }
    return UInt64(count)
  }
}
