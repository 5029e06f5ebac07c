import SnapshotModel

/// The request attempts sent to a release's baseline and candidate during one time step (`CallSeriesSteps`).
public struct ReleaseStep: Hashable, Sendable, Codable {
  public struct Side: Hashable, Sendable, Codable {
    public var attempts: UInt32
    public var failed: UInt32
    public var slow: UInt32
    /// Response counts, excluding failures.
    public var answers: AnswerCounts

    /// - Parameter answers: by default, every attempt that did not fail is a success.
    public init(attempts: UInt32 = 0, failed: UInt32 = 0, slow: UInt32 = 0, answers: AnswerCounts? = nil) {
      self.attempts = attempts
      self.failed = failed
      self.slow = slow
      self.answers = answers ?? AnswerCounts(successes: UInt64(attempts - min(attempts, failed)))
    }

    public init(_ counts: ReleaseCounts.Side) {
      let redirects = UInt64(counts.redirects)
      let rejections = UInt64(counts.rejections)
      let answers = AnswerCounts(
        successes: UInt64(counts.attempts &- counts.failed &- counts.redirects &- counts.rejections), redirects: redirects,
        rejections: rejections, durations: DurationCounts(counts.durations))
      self.init(attempts: counts.attempts, failed: counts.failed, slow: counts.slow, answers: answers)
    }

    var failures: Tally { Tally(requests: UInt64(attempts), failures: UInt64(failed)) }
    var slowness: Tally { Tally(requests: UInt64(attempts), failures: UInt64(slow)) }

    var calls: AnswerCounts {
      var all = answers
      all.failures = UInt64(failed)
      return all
    }

    fileprivate mutating func add(_ other: Side) {
      func sum(_ a: UInt32, _ b: UInt32) -> UInt32 { UInt32(clamping: UInt64(a) + UInt64(b)) }
      var all = calls
      all.add(other.calls)
      attempts = sum(attempts, other.attempts)
      failed = sum(failed, other.failed)
      slow = sum(slow, other.slow)
      all.failures = 0
      answers = all
    }
  }

  public var number: UInt64
  public var canary: Side
  public var primary: Side
  public var peers: ReleasePeers

  public init(number: UInt64, canary: Side = Side(), primary: Side = Side(), peers: ReleasePeers = ReleasePeers()) {
    self.number = number
    self.canary = canary
    self.primary = primary
    self.peers = peers
  }

  public var attempts: UInt64 { UInt64(canary.attempts) + UInt64(primary.attempts) }

  /// Whether the candidate was worse in this step, for all calls or for one peer. One step may be so by chance.
  var isWorse: Bool {
    Regression.allCases.contains { $0.isLarge(canary.calls, beside: primary.calls) }
      || canary.slowness.exceeds(primary.slowness, by: Judge.defaultLimit) || peers.areAnyWorse
  }

  mutating func add(_ other: ReleaseStep) {
    canary.add(other.canary)
    primary.add(other.primary)
    peers.add(other.peers)
  }
}

/// The sequential tests for a release's two metrics, and for its comparison with the baseline.
public struct ReleaseJudges: Hashable, Sendable, Codable {
  public private(set) var failures = Judge()
  public private(set) var slowness = Judge()
  public internal(set) var regressions = RegressionJudges()
  var peers = ReleasePeers()
  var latestPeers = ReleasePeers()

  public init() {}

  init(failures: Judge, slowness: Judge) {
    self.failures = failures
    self.slowness = slowness
    regressions = RegressionJudges(failures: failures)
  }

  public mutating func observe(_ step: ReleaseStep, failureLimit: Double) {
    failures.observe(candidate: step.canary.failures, baseline: step.primary.failures, limit: failureLimit)
    slowness.observe(candidate: step.canary.slowness, baseline: step.primary.slowness)
    regressions.observe(candidate: step.canary.calls, baseline: step.primary.calls, failureLimit: failureLimit)
    peers.add(step.peers)
    latestPeers.add(step.peers)
    peers.forgetRecovered(by: &latestPeers)
  }

  public var doubt: Double { max(failures.doubt, slowness.doubt, regressions.doubt) }

  var takesBack: Bool { max(failures.doubt, slowness.doubt) >= Tally.clearEvidence || regressions.reasonToTakeBack != nil }
}

/// What one node has counted for one release.
public struct ReleaseReport: Hashable, Sendable, Codable {
  /// The completed time steps that had calls, oldest first.
  public var steps: [ReleaseStep]
  /// Whether the node has stopped routing to the canary because its own counts reached `Tally.clearEvidence`.
  public var hasStopped: Bool

  public init(steps: [ReleaseStep] = [], hasStopped: Bool = false) {
    self.steps = steps
    self.hasStopped = hasStopped
  }
}

/// One node's counts for the last 15 minutes of a release, and its local evaluation, which needs no leader.
public struct ReleaseCounters: Sendable {
  public private(set) var hasStopped: Bool = false
  private var steps: [ReleaseStep] = []
  private var judges = ReleaseJudges()

  public init() {}

  public mutating func close(_ step: ReleaseStep, failureLimit: Double) {
    guard step.attempts > 0 || step.peers.count > 0 else { return }
    steps = steps.suffix(CallSeriesSteps.count - 1) + [step]
    judges.observe(step, failureLimit: failureLimit)
    if judges.takesBack { hasStopped = true }
  }

  /// Resumes this node's canary traffic at a new weight, since the counts of all nodes outweigh those of one.
  public mutating func resume() {
    if hasStopped { judges = ReleaseJudges() }
    hasStopped = false
  }

  public func report(after step: UInt64) -> ReleaseReport {
    ReleaseReport(steps: steps.filter { $0.number > step }, hasStopped: hasStopped)
  }
}
