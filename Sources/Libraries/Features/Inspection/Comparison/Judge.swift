import Primitives

/// Decides whether a candidate, such as a canary, fails more often than its baseline and than a limit.
///
/// It is a sequential test (CUSUM): each closed step adds the log-likelihood ratio of "the candidate is `r` times worse" to a sum
/// that never falls below 0. A fixed limit for each interval is a lottery at few requests; these sums wait for evidence instead.
public struct Judge: Hashable, Sendable, Codable {
  /// The most that one step adds, so that one hiccup takes nothing back. Below it the judge has no objection.
  public static let stepDoubtMax: Double = 1.75
  /// Four bad steps.
  public static let takeBackDoubt: Double = 7
  /// The share of requests that may fail unless a release says otherwise.
  public static let defaultLimit: Double = 0.01
  /// The alternatives that are tested: so many times the failures.
  private static let ratios: [Double] = [2, 10, 100]

  private struct Sums: Hashable, Sendable, Codable {
    /// Evidence that the candidate is worse than the baseline.
    var worse: Double = 0
    /// Evidence that the candidate is worse than the limit.
    var over: Double = 0
  }

  private var sums: [Sums] = ratios.map { _ in Sums() }
  /// All steps so far.
  public private(set) var candidate: Tally = .init()
  public private(set) var baseline: Tally = .init()

  public init() {}

  /// Takes one closed step.
  ///
  /// - Parameter limit: the share of requests that may fail, from 0 to 1.
  public mutating func observe(candidate: Tally, baseline: Tally, limit: Double = Judge.defaultLimit) {
    self.candidate.add(candidate)
    self.baseline.add(baseline)
    let failed = Double(candidate.failures)
    let othersFailed = Double(baseline.failures)
    let requests = candidate.size
    let others = baseline.size
    guard requests > 0 else { return }
    let share = requests / (requests + others)
    for (index, ratio) in zip(sums.indices, Self.ratios) {
      let evidence = failed * Tally.logarithm(ratio)
      let worse = evidence - (failed + othersFailed) * Tally.logarithm(1 - share + ratio * share)
      let over = evidence - requests * limit * (ratio - 1)
      sums[index].worse = max(0, sums[index].worse + min(Self.stepDoubtMax, worse))
      sums[index].over = max(0, sums[index].over + min(Self.stepDoubtMax, over))
    }
  }

  /// High only if the candidate is worse than both baseline and limit: an outage that hits both sides is no fault of a release.
  public var doubt: Double { min(sums.map(\.worse).max() ?? 0, sums.map(\.over).max() ?? 0) }

  mutating func limitDoubt(to most: Double) {
    sums = sums.map { Sums(worse: min($0.worse, most), over: min($0.over, most)) }
  }

  func encode(to writer: inout ByteWriter) {
    for sum in sums.flatMap({ [$0.worse, $0.over] }) { writer.uint64(sum.bitPattern) }
    for count in [candidate, baseline].flatMap({ [$0.requests, $0.failures] }) { writer.varint(count) }
  }

  init(from reader: inout ByteReader) throws(ByteError) {
    for index in sums.indices {
      let worse = Double(bitPattern: try reader.uint64())
      let over = Double(bitPattern: try reader.uint64())
      sums[index] = Sums(worse: worse.isFinite ? worse : 0, over: over.isFinite ? over : 0)
    }
    candidate = Tally(requests: try reader.varint(), failures: try reader.varint())
    baseline = Tally(requests: try reader.varint(), failures: try reader.varint())
  }
}
