extension GatewayAPI {
  /// Since when conditions are what they are, as far as they have been looked at.
  public struct ConditionTimes: Sendable {
    fileprivate var seen: [String: (isTrue: Bool, since: Int64)] = [:]
    public init() {}
  }

  /// Tells the time of each condition of one status: that of the status before while a condition stays as it is.
  struct ConditionClock {
    private let before: ConditionTimes
    /// Only of the conditions that there are now.
    private(set) var times = ConditionTimes()
    private let seconds: Int64

    init(before: ConditionTimes, seconds: Int64) {
      self.before = before
      self.seconds = seconds
    }

    /// A condition that was never seen, or is another now, became so when its object was changed last, if that is not known to be
    /// earlier than the last change of the condition; else now.
    ///
    /// - Parameter changed: when the object was, since 1970; nil when that is not known.
    mutating func since(_ condition: Condition, at place: String, changed: Int64?) -> Int64 {
      let known = before.seen[place]
      let since: Int64
      if let known, known.isTrue == condition.isTrue {
        since = known.since
      } else if let changed, changed > known?.since ?? .min {
        since = changed
      } else {
        since = seconds
      }
      times.seen[place] = (condition.isTrue, since)
      return since
    }
  }
}
