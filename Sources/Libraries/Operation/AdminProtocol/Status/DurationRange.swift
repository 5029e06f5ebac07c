import Telemetry

/// The bucket of the histogram in which a percentile lies. Nothing more exact is known of it.
public struct DurationRange: CustomStringConvertible {
  /// In milliseconds.
  private let low: Double?
  private let high: Double?

  public init(around milliseconds: Double) {
    // Drop the last bound, since its bucket also holds all longer durations.
    let bounds = RequestMetrics.durationScale.shownBounds.dropLast()
    low = bounds.last { $0 < milliseconds }
    high = bounds.first { $0 >= milliseconds }
  }

  public var description: String {
    let (unit, size): (String, Double) = (high ?? .infinity) < 1000 ? ("ms", 1) : ("s", 1000)
    let ends = [low, high].compactMap(\.self).map { $0 / size }.map { $0 == $0.rounded() ? "\(Int($0))" : "\($0)" }
    let sign = if low == nil { "<" } else if high == nil { ">" } else { "" }
    return sign + ends.joined(separator: "-") + unit
  }
}
