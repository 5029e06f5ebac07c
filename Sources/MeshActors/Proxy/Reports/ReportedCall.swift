import Inspection
import Primitives
import Telemetry

/// A request that an Envoy of this node has served.
public struct ReportedCall: Sendable {
  public enum Side: Sendable {
    case sent(ServiceCall)
    /// The workload with this `namespace/name` has received the request.
    case received(String)
  }

  let side: Side
  let status: UInt16
  let flags: ResponseFlags
  let numbers: CallNumbers

  public init(_ side: Side, status: UInt16, flags: ResponseFlags, duration: Duration) {
    self.side = side
    self.status = status
    self.flags = flags
    let bucket = RequestMetrics.durationScale.shownBounds.count { $0 < duration.inSeconds * 1000 }
    numbers = CallNumbers(
      DurationCounts([UInt64](repeating: 0, count: bucket) + [1]), ending: CallOutcome(status: status, flags: flags),
      microseconds: UInt64(clamping: duration.nanosecondsClamped / 1000))
  }
}
