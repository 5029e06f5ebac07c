import Glibc
import Inspection
import Primitives
import Telemetry
import Testing

@testable import Trials

/// How often the judge errs: trials of two minutes over 50 pairs, with a tenth of the calls on the trial nodes.
///
/// Pairs fail 0.05, 0.5 or 3 % on all nodes, and each has a hiccup of 30 % every ten minutes.
@Suite struct TrialFigureTests {
  static let harmlessTrials = getenv("MESH_TRIALS").flatMap { Int(String(cString: $0)) } ?? 25

  private struct Traffic {
    var generator: SeededGenerator
    /// Requests a second of each pair.
    let rate: Double

    private mutating func poisson(_ mean: Double) -> UInt64 {
      guard mean < 30 else {
        let normal = (-2 * log(1 - generator.unit())).squareRoot() * cos(2 * Double.pi * generator.unit())
        return UInt64(max(0, (mean + mean.squareRoot() * normal).rounded()))
      }
      let floor = exp(-mean)
      var (count, product) = (UInt64(0), generator.unit())
      while product > floor { (count, product) = (count + 1, product * generator.unit()) }
      return count
    }

    private mutating func step(share: Double, failing: Double) -> Tally {
      let failures = poisson(10 * rate * share * failing)
      return Tally(requests: failures + poisson(10 * rate * share * (1 - failing)), failures: failures)
    }

    /// The seconds after which the trial is dropped. `harm` is the share that fails on the trial nodes.
    mutating func trial(pairs count: Int, hasOutage: Bool = false, harm: Double? = nil) -> Int? {
      let pairs = (0..<count).map { TrialPair(.received, from: .unknown, to: .init(namespace: "a", name: "s\($0)")) }
      let usual = pairs.map { _ in [0.0005, 0.005, 0.03][generator.index(below: 3)] }
      var comparison = TrialComparison(scope: TrialScope([]), past: [], uncovered: [])
      for number in 0..<12 {
        var (own, others) = ([TrialAnswer.Count](), [TrialAnswer.Count]())
        for (pair, usual) in zip(pairs, usual) {
          let failing = generator.chance(1 / 60) || hasOutage && (3..<9).contains(number) ? 0.3 : usual
          own.append(.init(pair: pair, tally: step(share: 0.1, failing: harm ?? failing)))
          others.append(.init(pair: pair, tally: step(share: 0.9, failing: failing)))
        }
        comparison.observe(trialNodes: own, others: others)
        if comparison.failures(on: "", doubted: Tally.clearEvidence) != nil { return 10 * (number + 1) }
      }
      return nil
    }
  }

  @Test(arguments: [1.0, 10, 100], [false, true])
  func `no harmless trial is dropped`(rate: Double, hasOutage: Bool) {
    var traffic = Traffic(generator: SeededGenerator(seed: UInt64(rate) + (hasOutage ? 1_000 : 0)), rate: rate)
    let dropped = (0..<Self.harmlessTrials).compactMap { _ in traffic.trial(pairs: 50, hasOutage: hasOutage) }
    #expect(dropped == [])
  }

  struct Cell: Sendable {
    let rate: Double
    let harm: Double
    let percent: ClosedRange<Int>
    let medianSeconds: Int
  }

  /// The other 49 pairs cannot help or hinder, so they are left out.
  @Test(arguments: [
    Cell(rate: 1, harm: 1, percent: 92...99, medianSeconds: 80), Cell(rate: 10, harm: 1, percent: 100...100, medianSeconds: 40),
    Cell(rate: 100, harm: 1, percent: 100...100, medianSeconds: 40),
    Cell(rate: 1, harm: 0.2, percent: 1...10, medianSeconds: 120),
    Cell(rate: 10, harm: 0.2, percent: 92...99, medianSeconds: 80),
  ])
  func `a broken pair is found`(cell: Cell) {
    var traffic = Traffic(generator: SeededGenerator(seed: 7), rate: cell.rate)
    let seconds = (0..<500).compactMap { _ in traffic.trial(pairs: 1, harm: cell.harm) }.sorted()
    #expect(cell.percent.contains(seconds.count / 5))
    #expect(seconds.dropFirst(seconds.count / 2).first ?? .max <= cell.medianSeconds)
  }
}
