import Primitives

/// Limits how far this node's own stalls postpone one probe or suspicion.
///
/// A node that is starved of CPU stalls again and again, so the deadline would recede faster than time passes. The allowance
/// therefore ends, but only after several stalls: the node has then had as many turns to read the member's answer.
struct StallAllowance: Hashable, Sendable {
  private static let timeMax: Duration = .seconds(3)
  private static let stallsMin: Int = 8

  private var granted: Duration = .zero
  private var stalls: Int = 0

  /// Returns the time by which a stall postpones the deadline: all of `time`, or none once the allowance is used up.
  mutating func grant(_ time: Duration, gracePeriod: Duration) -> Duration {
    guard stalls < Self.stallsMin || granted < Self.timeMax + gracePeriod else { return .zero }
    stalls += 1
    granted += time
    return time
  }
}
