import Primitives

/// Decides whether a candidate, such as a canary, keeps failing more often than its baseline and than a limit.
///
/// It applies `Tally.evidence`, the test of `top`, to the calls since the candidate became worse.
public struct Judge: Hashable, Sendable, Codable {
  /// The share of requests that may fail unless a release says otherwise.
  public static let defaultLimit: Double = 0.01
  /// The failure limit has no sampling error, unlike the baseline, so four standard deviations from it count as five.
  private static let limitWeight: Double = 1.6
  /// One standard deviation. An interval that improves by no more than this is chance, and does not lower `ceiling`.
  private static let chanceEvidence: Double = 0.5

  /// The candidate's calls over all analysis intervals.
  public private(set) var candidate = Tally()
  public private(set) var baseline = Tally()
  /// The calls since the candidate became worse: the candidate's in `suspect`, and the baseline's in `control`.
  private var suspect = Tally()
  private var control = Tally()
  /// A cap on `doubt` that rises with each bad interval, so that a single burst of failures cannot cause a rollback.
  private var ceiling: Double = 0
  /// The statistical evidence that the candidate is worse. An outage that also hits the baseline adds none.
  public private(set) var doubt: Double = 0

  public init() {}

  /// Adds the calls of one interval, and updates `doubt`.
  ///
  /// A bad interval raises `ceiling`, and one that is better than the suspect calls lowers it. The candidate is acquitted once
  /// the ceiling is used up, or the suspect calls as a whole are no longer worse.
  ///
  /// - Parameter limit: the share of requests that may fail, from 0 to 1.
  public mutating func observe(candidate: Tally, baseline: Tally, limit: Double = Judge.defaultLimit) {
    self.candidate.add(candidate)
    self.baseline.add(baseline)
    func isWorse(_ own: Tally, _ other: Tally) -> Bool { own.share > limit && own.isFarAbove(other) }
    // An interval whose failure rate has fallen to a quarter is a recovery, even if it is still worse than the baseline.
    let isBad = isWorse(candidate, baseline) && candidate.share > suspect.share / 4
    let evidenceOfRecovery: Double = suspect.evidence(beside: candidate)
    let change = isBad ? Tally.weakEvidence : min(0, Self.chanceEvidence - evidenceOfRecovery)
    ceiling = min(Tally.clearEvidence, ceiling + change)
    suspect.add(candidate)
    control.add(baseline)
    guard ceiling > 0, isWorse(suspect, control) else { return acquit() }
    let allowed = Tally(share: limit)
    doubt = min(ceiling, suspect.evidence(beside: control), Self.limitWeight * suspect.evidence(beside: allowed))
  }

  mutating func acquit() {
    suspect = Tally()
    control = Tally()
    ceiling = 0
    doubt = 0
  }

  /// - Parameter needed: the requests that the candidate must have had before it may go on.
  func verdict(needing needed: UInt64, _ names: (baseline: String, candidate: String), failed: String = "failed") -> Verdict {
    let (ofCandidate, ofBaseline) = doubt >= Tally.weakEvidence ? (suspect, control) : (candidate, baseline)
    let counts =
      "\(ofCandidate.failedText) requests \(failed) on \(names.candidate), \(ofBaseline.failedText) on \(names.baseline)"
    if doubt >= Tally.clearEvidence { return Verdict(.takeBack, counts) }
    if doubt >= Tally.weakEvidence { return Verdict(.object, "inconclusive: \(counts)") }
    return candidate.requests < needed ? Verdict(.wait, "\(candidate.requests) of \(needed) requests") : Verdict(.goOn, counts)
  }

  /// The scores are stored at half their scale.
  func encode(to writer: inout ByteWriter) {
    for score in [doubt, ceiling] { writer.uint64((score / 2).bitPattern) }
    for count in [suspect, control].flatMap({ [$0.requests, $0.failures] }) { writer.uint64(count) }
    for count in [candidate, baseline].flatMap({ [$0.requests, $0.failures] }) { writer.varint(count) }
  }

  /// Reads both layouts of the first six words. `encode` writes `doubt`, `ceiling` and four counts. Release 0.4.0 wrote three
  /// pairs of scores and no counts. A count read as a `Double` is subnormal or 0, which tells the layouts apart.
  init(from reader: inout ByteReader) throws(ByteError) {
    var words: [UInt64] = []
    for _ in 0..<6 { words.append(try reader.uint64()) }
    // A larger count would pass for a score once it is written among the six words.
    let countMax: UInt64 = Double.leastNormalMagnitude.bitPattern - 1
    candidate = Tally(requests: min(try reader.varint(), countMax), failures: min(try reader.varint(), countMax))
    baseline = Tally(requests: min(try reader.varint(), countMax), failures: min(try reader.varint(), countMax))
    let scores = words.map(Double.init(bitPattern:)).map { $0.isNormal && $0 > 0 ? min(2 * $0, Tally.clearEvidence) : 0 }
    ceiling = max(scores[1], scores[3], scores[5])
    doubt = min(ceiling, max(scores[0], scores[2], scores[4]))
    let hasCounts = scores[2...].allSatisfy { $0 == 0 }
    suspect = hasCounts ? Tally(requests: words[2], failures: words[3]) : candidate
    control = hasCounts ? Tally(requests: words[4], failures: words[5]) : baseline
  }
}
