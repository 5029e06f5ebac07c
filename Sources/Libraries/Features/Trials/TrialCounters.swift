import Inspection
import Primitives
import Telemetry

/// A node's counts by pair: sums of the last ten minutes, and during a trial each step.
///
/// Steps are counted from the moment at which the node learns of the trial, by its monotonic clock. So no step mixes requests from
/// before and after the change, and wall clocks do not matter.
public struct TrialCounters: Sendable {
  private struct Counts: Sendable {
    var requests: UInt32 = 0
    var failures: UInt32 = 0
    /// A refused request is among `failures`, too; a refused connection only here.
    var refusals: UInt32 = 0
    var answers: AnswerCounts = .init()

    var tally: Tally {
      let failed = UInt64(max(failures, refusals))
      return Tally(requests: max(UInt64(requests), failed), failures: failed)
    }

    mutating func add(_ other: Counts) {
      requests = UInt32(clamping: UInt64(requests) + UInt64(other.requests))
      failures = UInt32(clamping: UInt64(failures) + UInt64(other.failures))
      refusals = UInt32(clamping: UInt64(refusals) + UInt64(other.refusals))
      answers.add(other.answers)
    }
  }

  /// A ring of five periods.
  private struct Recent: Sendable {
    var periods: InlineArray<5, Counts> = InlineArray(repeating: Counts())
    /// The last two steps outside trials; the later one has the number `step`.
    var earlier: Counts = .init()
    var later: Counts = .init()
    var step: UInt64 = 0

    mutating func advance(to current: UInt64) {
      guard current > step else { return }
      earlier = current == step + 1 ? later : Counts()
      later = Counts()
      step = current
    }

    func past(of pair: TrialPair, at current: UInt64) -> TrialAnswer.Count {
      var aged = self
      aged.advance(to: current)
      var latest = aged.earlier.tally
      latest.add(aged.later.tally)
      return TrialAnswer.Count(
        pair: pair, tally: tally, latest: latest, pace: max(aged.earlier.requests, aged.later.requests),
        answers: periods.indices.reduce(into: AnswerCounts()) { $0.add(periods[$1].answers) })
    }

    var tally: Tally { periods.indices.reduce(into: Tally()) { $0.add(periods[$1].tally) } }
  }

  private struct Attended: Sendable {
    let number: UInt64
    let stepsWanted: Int
    let began: Instant
    /// Nil on a node of the baseline.
    let past: [TrialAnswer.Count]?
    var unanswered: [UInt32]
    var closed: [[TrialAnswer.Count]] = []
    var current: [TrialPair: Counts] = [:]
  }

  private static let periodNanoseconds: UInt64 = 120_000_000_000
  private static let periodCount: UInt64 = 5

  private var recent: [TrialPair: Recent] = [:]
  private var period: UInt64 = 0
  /// Stands still during a trial, so that one which follows at once knows the calls from before both.
  private var step: UInt64 = 0
  private var clockStep: UInt64 = 0
  private var attended: Attended?

  public init() {}

  // MARK: Counting

  /// - Parameter answers: those that are no failures; nil: they all succeeded.
  public mutating func count(_ tally: Tally, _ answers: AnswerCounts? = nil, of pair: TrialPair, at now: Instant) {
    var counts = Counts(requests: UInt32(clamping: tally.requests), failures: UInt32(clamping: tally.failures))
    counts.answers = answers ?? AnswerCounts(successes: tally.requests - min(tally.requests, tally.failures))
    add(counts, to: pair, at: now)
  }

  /// Takes the refusals that no status shows: a connection that a policy or STRICT has closed.
  public mutating func count(_ refusals: RefusalCounts, at now: Instant) {
    for (call, refused) in refusals.calls where call.reason == .denied || call.reason == .mutualTLSRequired {
      let pair = TrialPair(.received, from: call.caller.isInMesh ? call.caller : .unknown, to: call.service)
      add(Counts(refusals: UInt32(clamping: refused.count)), to: pair, at: now)
    }
  }

  private mutating func add(_ counts: Counts, to named: TrialPair, at now: Instant) {
    advance(to: now)
    let hasRoom = max(recent.count, attended?.current.count ?? 0) < TrialLimits.pairsMax || recent[named] != nil
    let pair = hasRoom ? named : TrialPair(named.side, from: .other, to: .other)
    if nextStepEnd != nil { attended?.current[pair, default: Counts()].add(counts) }
    // What a change on trial breaks must not excuse the next one.
    let kept = attended?.past == nil ? counts : Counts(requests: counts.requests - min(counts.requests, counts.failures))
    recent[pair, default: Recent()].periods[Int(period % Self.periodCount)].add(kept)
    guard attended == nil else { return }
    let current = step
    recent[pair]?.advance(to: current)
    recent[pair]?.later.add(counts)
  }

  private mutating func advance(to now: Instant) {
    let reached = max(clockStep, now.nanoseconds / (UInt64(TrialLimits.stepSeconds) * 1_000_000_000))
    if attended == nil { step += reached - clockStep }
    clockStep = reached
    let current = now.nanoseconds / Self.periodNanoseconds
    guard current > period else { return }
    let stale = (period + 1...current).suffix(Int(Self.periodCount)).map { Int($0 % Self.periodCount) }
    period = current
    recent = recent.compactMapValues { old in
      var kept = old
      for index in stale { kept.periods[index] = Counts() }
      return kept.tally.requests == 0 ? nil : kept
    }
  }

  // MARK: Trials

  /// - Parameter unanswered: the requests that have been without a response for 10 to 20 s.
  public mutating func attend(_ trial: Trial, on node: NodeName, unanswered: Int = 0, at now: Instant) {
    let isTrialNode = trial.lives[node] != nil
    advance(to: now)
    let past = isTrialNode ? recent.map { [step] in $0.value.past(of: $0.key, at: step) } : nil
    attended = Attended(
      number: trial.number, stepsWanted: trial.steps, began: now, past: past, unanswered: [UInt32(clamping: unanswered)])
  }

  public mutating func leave() { attended = nil }

  /// Nil when there is no step left to count.
  public var nextStepEnd: Instant? {
    guard let attended, attended.closed.count < attended.stepsWanted else { return nil }
    return attended.began + .seconds(TrialLimits.stepSeconds * (attended.closed.count + 1))
  }

  public mutating func closeSteps(unanswered: Int = 0, at now: Instant) {
    while let end = nextStepEnd, end <= now, let current = attended?.current {
      attended?.closed.append(current.map { TrialAnswer.Count(pair: $0.key, tally: $0.value.tally, answers: $0.value.answers) })
      attended?.unanswered.append(UInt32(clamping: unanswered))
      attended?.current = [:]
    }
  }

  public mutating func answer(to question: TrialQuestion, at now: Instant) -> TrialAnswer {
    var answer = TrialAnswer()
    if let scope = question.scope.map(TrialScope.init) {
      advance(to: now)
      answer.requests = TrialPair.Side.allCases.map { _ in 0 }
      answer.pairs = recent.map { [step] in $0.value.past(of: $0.key, at: step) }.filter {
        scope.contains($0.pair) && $0.hasToBeTried
      }
      .map { TrialAnswer.Count(pair: $0.pair, tally: $0.tally) }
      for (pair, counts) in recent {
        answer.allRequests += counts.tally.requests
        if scope.contains(pair) { answer.requests[Int(pair.side.rawValue)] += counts.tally.requests }
      }
    }
    guard let attended, attended.number == question.number else { return answer }
    answer.ageMilliseconds = UInt64(max(0, (now - attended.began).nanosecondsClamped) / 1_000_000)
    answer.steps = Array(attended.closed.dropFirst(max(0, question.firstStep)).prefix(TrialLimits.stepsPerAnswerMax))
    answer.unanswered = attended.unanswered
    if question.wantsPast { answer.past = attended.past }
    return answer
  }
}
