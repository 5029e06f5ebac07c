/// The schedule and thresholds of a release, from the `analysis` of a Canary.
public struct ReleasePlan: Hashable, Sendable {
  /// Percent of the requests that the canary gets, one after another; not empty.
  public var weights: [Int]
  /// The least time at each weight.
  public var interval: Duration
  /// The share of requests that may fail.
  public var failureLimit: Double = Judge.defaultLimit
  /// A response that takes longer is slow; nil: durations are not judged.
  public var slowAfter: Duration?
  /// How long the canary may be without a healthy endpoint, or be held by an objection.
  public var deadline: Duration = .seconds(600)
  /// The healthy workloads that a promotion needs; nil: as many as the baseline has.
  public var workloadsMin: Int?
  public var skipsAnalysis: Bool = false
  public var isSuspended: Bool = false

  public init(weights: [Int], interval: Duration) {
    self.weights = weights
    self.interval = interval
  }

  /// A latency limit set by the user replaces the latency comparison with the baseline.
  func compares(_ kind: Regression) -> Bool { !kind.isAboutTime || slowAfter == nil }

  /// The requests that the canary must have had when it leaves a weight. Without a failure in 3/L of them, its share of failures is
  /// below L with a confidence of 95 % (the rule of three).
  func requestsNeeded(at weight: Int) -> UInt64 {
    let limit = slowAfter == nil ? failureLimit : min(failureLimit, Judge.defaultLimit)
    let passed = weights.count { $0 <= weight }
    return UInt64((3 / limit * Double(max(1, passed)) / Double(weights.count)).rounded())
  }
}
