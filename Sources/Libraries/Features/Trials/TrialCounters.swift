import Inspection
import Primitives
import Telemetry

/// A node's counts for each pair of caller and service: totals for the last ten minutes, and counts per time step during a
/// trial.
///
/// A trial's steps begin when the node learns of the trial, and are timed by the node's monotonic clock. So no step mixes
/// requests from before and after the configuration change, and differences between wall clocks do not matter.
public struct TrialCounters: Sendable {
  private struct Counts: Sendable {
    var requests: UInt32 = 0
    var failures: UInt32 = 0
    /// A refused request also counts in `failures`. A refused connection counts only here.
    var refusals: UInt32 = 0
    var cuts: UInt32 = 0
    var answers = AnswerCounts()

    var tally: Tally {
      let failed = UInt64(max(failures, refusals))
      return Tally(requests: max(UInt64(requests), failed), failures: failed)
    }

    mutating func add(_ other: Counts) {
      requests = UInt32(clamping: UInt64(requests) + UInt64(other.requests))
      failures = UInt32(clamping: UInt64(failures) + UInt64(other.failures))
      refusals = UInt32(clamping: UInt64(refusals) + UInt64(other.refusals))
      cuts = UInt32(clamping: UInt64(cuts) + UInt64(other.cuts))
      answers.add(other.answers)
    }

    func reported(of pair: TrialPair) -> TrialAnswer.Count {
      TrialAnswer.Count(pair: pair, tally: tally, answers: answers, cuts: cuts > 0 ? cuts : nil)
    }
  }

  /// One pair's history: a ring of five periods of two minutes, and the latest two steps.
  private struct Recent: Sendable {
    var periods: InlineArray<5, Counts> = InlineArray(repeating: Counts())
    /// The last two steps outside trials; the later one has the number `step`.
    var earlier = Counts()
    var later = Counts()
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
      var latest = aged.earlier
      latest.add(aged.later)
      var past = periods.indices.reduce(into: Counts()) { $0.add(periods[$1]) }.reported(of: pair)
      past.latest = latest.tally
      past.latestSuccesses = latest.answers.successes
      past.pace = max(aged.earlier.requests, aged.later.requests)
      return past
    }

    var tally: Tally { periods.indices.reduce(into: Tally()) { $0.add(periods[$1].tally) } }
  }

  /// The trial in which this node takes part, as a trial node or as part of the baseline.
  private struct Attended: Sendable {
    let number: UInt64
    let stepsWanted: Int
    let began: Instant
    let isTrialNode: Bool
    let past: [TrialAnswer.Count]
    var unanswered: [UInt32]
    var outlasting: [TrialPair] = []
    var closed: [[TrialAnswer.Count]] = []
    var current: [TrialPair: Counts] = [:]
  }

  private static let periodNanoseconds: UInt64 = 120_000_000_000
  private static let periodCount: UInt64 = 5

  private var recent: [TrialPair: Recent] = [:]
  private var period: UInt64 = 0
  /// Does not advance during a trial, so that a back-to-back trial still sees the calls from before the first.
  private var step: UInt64 = 0
  private var clockStep: UInt64 = 0
  private var attended: Attended?
  /// Until this time, a call that began during a trial may still be aborted by that trial's timeout.
  private var aftermathEnd: Instant = .zero

  public init() {}

  // MARK: Counting

  /// Counts `number` calls that have ended with the same result.
  ///
  /// A refusal counts as a failure, whoever refused the call, because a new route may lead a trial node's calls to a policy on
  /// another node. An application's own 403 responses do not distort the comparison, since they are just as frequent in the
  /// baseline.
  public mutating func count(
    _ number: UInt64, _ result: CallResult, taking durations: DurationCounts = DurationCounts(), of pair: TrialPair,
    at now: Instant
  ) {
    guard number > 0, [.request, .connectionOpened, .connectionEnded].contains(result.kind) else { return }
    let calls = UInt32(clamping: number)
    let outcome = result.outcome
    let isFailed = outcome == .refused || outcome.failure != nil
    let hasTimedOut = outcome == .failed(.stalled) && result.flags.contains(.upstreamRequestTimeout)
    let isCut = result.cause == .idleTimeout || hasTimedOut
    let requests = result.kind == .connectionEnded ? 0 : calls
    let failures = isFailed ? calls : 0
    let cuts = isCut ? calls : 0
    let answers =
      isFailed ? AnswerCounts(failures: number) : AnswerCounts(comparing: result, count: number, durations: durations)
    let counts = Counts(requests: requests, failures: failures, cuts: cuts, answers: answers)
    add(counts, to: pair, at: now)
  }

  /// Counts refusals that have no HTTP status: connections closed by a policy or by STRICT mutual TLS.
  public mutating func count(_ refusals: RefusalCounts, at now: Instant) {
    for (call, refused) in refusals.calls where call.reason == .denied || call.reason == .mutualTLSRequired {
      let pair = TrialPair(.received, from: call.caller.isInMesh ? call.caller : .unknown, to: call.service)
      add(Counts(refusals: UInt32(clamping: refused.count)), to: pair, at: now)
    }
  }

  /// Adds calls to the trial's current step, if there is one, and to the history.
  /// Pairs beyond the limit are counted as `.other`.
  private mutating func add(_ counts: Counts, to named: TrialPair, at now: Instant) {
    advance(to: now)
    let hasRoom = max(recent.count, attended?.current.count ?? 0) < TrialLimits.pairsMax || recent[named] != nil
    let pair = hasRoom ? named : TrialPair(named.side, from: .other, to: .other)
    if nextStepEnd != nil { attended?.current[pair, default: Counts()].add(counts) }
    // Keep failures on trial nodes out of the history, or they would excuse the failures of the next trial.
    let isTrialNode: Bool = attended?.isTrialNode == true
    var kept = isTrialNode ? Counts(requests: counts.requests - min(counts.requests, counts.failures)) : counts
    if now < aftermathEnd { kept.cuts = 0 }
    recent[pair, default: Recent()].periods[Int(period % Self.periodCount)].add(kept)
    guard attended == nil else { return }
    let current = step
    recent[pair]?.advance(to: current)
    recent[pair]?.later.add(counts)
  }

  /// Moves the step and the period to the present, and empties the periods of the ring that are about to be reused.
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
    advance(to: now)
    let past = recent.map { [step] in $0.value.past(of: $0.key, at: step) }
    if trial.lives[node] != nil { aftermathEnd = now + .seconds(2 * trial.seconds) + TrialLimits.grace }
    attended = Attended(
      number: trial.number, stepsWanted: trial.steps, began: now, isTrialNode: trial.lives[node] != nil, past: past,
      unanswered: [UInt32(clamping: unanswered)])
  }

  public mutating func leave() { attended = nil }

  /// Nil when there is no step left to count.
  public var nextStepEnd: Instant? {
    guard let attended, attended.closed.count < attended.stepsWanted else { return nil }
    return attended.began + .seconds(TrialLimits.stepSeconds * (attended.closed.count + 1))
  }

  public mutating func closeSteps(unanswered: Int = 0, outlasting: [TrialPair] = [], at now: Instant) {
    while let end = nextStepEnd, end <= now, let current = attended?.current {
      attended?.closed.append(current.map { $0.value.reported(of: $0.key) })
      attended?.unanswered.append(UInt32(clamping: unanswered))
      attended?.outlasting = Array(outlasting.prefix(TrialLimits.uncoveredMax))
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
    answer.outlasting = attended.outlasting
    if question.wantsPast { answer.past = attended.past }
    return answer
  }
}
