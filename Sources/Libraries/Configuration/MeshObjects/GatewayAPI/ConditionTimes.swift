extension GatewayAPI {
  /// The last observed transition time of each condition.
  public struct ConditionTimes: Sendable {
    fileprivate var seen: [String: (isTrue: Bool, since: Int64)] = [:]
    public init() {}
  }

  /// Computes the `lastTransitionTime` of each condition, keeping the previous time while the condition is unchanged.
  struct ConditionClock {
    private let before: ConditionTimes
    /// The transition times of the current conditions only.
    private(set) var times = ConditionTimes()
    private let seconds: Int64

    init(before: ConditionTimes, seconds: Int64) {
      self.before = before
      self.seconds = seconds
    }

    /// Returns the transition time. A new or changed condition gets its object's last change time, unless that is known to
    /// precede the previous transition. Otherwise it gets the current time.
    ///
    /// - Parameter changed: when the object last changed, in seconds since 1970, or nil if that is unknown.
    mutating func since(_ condition: Condition, at place: String, changed: Int64?) -> Int64 {
      let known = before.seen[place]
      let since: Int64
      if let known, known.isTrue == condition.isTrue {
        since = known.since
      } else if let changed, changed > (known?.since ?? .min) {
        since = changed
      } else {
        since = seconds
      }
      times.seen[place] = (condition.isTrue, since)
      return since
    }
  }
}
