import SnapshotModel

/// The attempts that callers made at both sides of a release in one step of `CallSeriesSteps`.
public struct ReleaseStep: Hashable, Sendable, Codable {
  public struct Side: Hashable, Sendable, Codable {
    public var attempts: UInt32
    public var failed: UInt32
    public var slow: UInt32
    /// Without the failures. Nil from nodes before 0.3.0.
    public var answers: AnswerCounts?

    public init(attempts: UInt32 = 0, failed: UInt32 = 0, slow: UInt32 = 0, answers: AnswerCounts? = nil) {
      self.attempts = attempts
      self.failed = failed
      self.slow = slow
      self.answers = answers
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
      var all = answers ?? AnswerCounts(failures)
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
  /// Nil from nodes of earlier versions.
  public var peers: ReleasePeers?

  public init(number: UInt64, canary: Side = Side(), primary: Side = Side(), peers: ReleasePeers? = nil) {
    self.number = number
    self.canary = canary
    self.primary = primary
    self.peers = peers
  }

  public var attempts: UInt64 { UInt64(canary.attempts) + UInt64(primary.attempts) }

  mutating func add(_ other: ReleaseStep) {
    canary.add(other.canary)
    primary.add(other.primary)
    var all = peers ?? ReleasePeers()
    all.add(other.peers ?? ReleasePeers())
    peers = all
  }
}

/// The judges of a release's two metrics, and of its comparison with the baseline.
public struct ReleaseJudges: Hashable, Sendable, Codable {
  public private(set) var failures: Judge = .init()
  public private(set) var slowness: Judge = .init()
  public internal(set) var regressions: RegressionJudges = .init()
  var peers: ReleasePeers = .init()
  var latestPeers: ReleasePeers = .init()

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
    peers.add(step.peers ?? ReleasePeers())
    latestPeers.add(step.peers ?? ReleasePeers())
    peers.forgetRecovered(by: &latestPeers)
  }

  public var doubt: Double { max(failures.doubt, slowness.doubt, regressions.doubt) }

  var takesBack: Bool { max(failures.doubt, slowness.doubt) >= Judge.takeBackDoubt || regressions.reasonToTakeBack != nil }
}

/// What one node has counted for one release.
public struct ReleaseReport: Hashable, Sendable, Codable {
  /// The closed steps with calls, oldest first.
  public var steps: [ReleaseStep]
  /// The node's own counts have reached `Judge.takeBackDoubt`, and it sends the canary nothing.
  public var hasStopped: Bool

  public init(steps: [ReleaseStep] = [], hasStopped: Bool = false) {
    self.steps = steps
    self.hasStopped = hasStopped
  }
}

/// One node's last 15 minutes of a release, and its own judgement, which needs no leader.
public struct ReleaseCounters: Sendable {
  private var report: ReleaseReport = .init()
  private var judges: ReleaseJudges = .init()

  public init() {}

  public var hasStopped: Bool { report.hasStopped }

  public mutating func close(_ step: ReleaseStep, failureLimit: Double) {
    guard step.attempts > 0 || step.peers?.count ?? 0 > 0 else { return }
    report.steps = report.steps.suffix(CallSeriesSteps.count - 1) + [step]
    judges.observe(step, failureLimit: failureLimit)
    if judges.takesBack { report.hasStopped = true }
  }

  /// At a new weight: the counts of all nodes outweigh those of one.
  public mutating func resume() {
    if report.hasStopped {
      report.hasStopped = false
      judges = ReleaseJudges()
    }
  }

  public func report(after step: UInt64) -> ReleaseReport {
    ReleaseReport(steps: report.steps.filter { $0.number > step }, hasStopped: report.hasStopped)
  }
}
