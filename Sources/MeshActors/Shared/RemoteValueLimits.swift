import SnapshotModel
import Telemetry
import Traffic
import Transport

// Range checks for numbers in remote calls that the receiver does arithmetic on. Others are only compared or shown.

/// Ranges that a correct node never exceeds, and within which sums and unit conversions cannot overflow.
enum RemoteValueLimits {
  /// The range of times since 1970, which reaches beyond the year 9999.
  static let milliseconds = 0...(1 << 48)
  static let microseconds: ClosedRange<UInt64> = 0...(1 << 58)
  /// The range of durations: over a century in microseconds. The longest time limit in milliseconds fits, too.
  static let duration: ClosedRange<UInt64> = 0...(1 << 52)
  /// The range of line numbers, rule indexes and the like.
  static let position = 0...Int(Int32.max)

  static let requestLimit = 0...Int(UInt32.max)
  static let requests = 0...RateLimitLoan.countMax
  static let windowSeconds = 1...RateLimit.Unit.year.seconds
}

extension QuotaRequest: CheckedValue {
  package var isWithinLimits: Bool {
    RemoteValueLimits.requestLimit.contains(limit) && RemoteValueLimits.windowSeconds.contains(seconds)
      && RemoteValueLimits.milliseconds.contains(window)
      && [credit, lent, waiting].allSatisfy(RemoteValueLimits.requests.contains)
  }
}

extension RateLimitLoan: CheckedValue {
  package var isWithinLimits: Bool {
    [count, share].allSatisfy(RemoteValueLimits.requestLimit.contains)
      && [lent, borrowed].allSatisfy(RemoteValueLimits.requests.contains)
      && [window, millisecondsLeft].allSatisfy(RemoteValueLimits.milliseconds.contains)
      && RemoteValueLimits.position.contains(nodes)
  }
}

extension RateLimitNote: CheckedValue {
  package var isWithinLimits: Bool {
    RemoteValueLimits.windowSeconds.contains(seconds) && RemoteValueLimits.milliseconds.contains(window)
      && RemoteValueLimits.requests.contains(lent)
  }
}

extension PastRequestQuestion: CheckedValue {
  package var isWithinLimits: Bool { limit > 0 }
}

extension PastRequest {
  var isWithinLimits: Bool {
    RemoteValueLimits.microseconds.contains(began)
      && ([duration, routing?.timeout ?? 0] + tries.map(\.duration)).allSatisfy(RemoteValueLimits.duration.contains)
  }
}

extension PastRequestReport: CheckedValue {
  package var isWithinLimits: Bool { requests.allSatisfy(\.isWithinLimits) }
}

extension TapReport: CheckedValue {
  package var isWithinLimits: Bool { requests.allSatisfy(\.isWithinLimits) }
}

extension CallReport: CheckedValue {
  package var isWithinLimits: Bool {
    // Prevent overflow: the counts of all nodes are summed, and refused calls are subtracted.
    calls.allSatisfy { $0.refused <= $0.count && $0.count <= 1 << 44 }
      && ([since] + calls.flatMap { [$0.first, $0.last, $0.sources?.values.max() ?? 0] }).allSatisfy {
        RemoteValueLimits.milliseconds.contains(Int(clamping: $0))
      }
  }
}
