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

  let counted: CountedCalls

  public init(_ side: Side, status: UInt16, flags: ResponseFlags, duration: Duration) {
    let bucket = RequestMetrics.durationScale.shownBounds.count { $0 < duration.inSeconds * 1000 }
    let durations = DurationCounts([UInt64](repeating: 0, count: bucket) + [1])
    let result = CallResult(.request, status: status, flags: flags)
    let microseconds = UInt64(clamping: duration.nanosecondsClamped / 1000)
    var counted =
      switch side {
      case .sent(let call): CountedCalls(call, receiver: nil, result, durations, microseconds: microseconds)
      case .received(let workload): CountedCalls(nil, receiver: workload, result, durations, microseconds: microseconds)
      }
    counted.age = microseconds / 1000
    self.counted = counted
  }
}
