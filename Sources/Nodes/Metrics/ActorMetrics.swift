import Telemetry
import Transport

/// The remote calls that this node's actors have answered.
enum ActorMetrics {
  private static let scale = HistogramScale(shownBounds: ServedCalls.bucketBounds, unitsPerShown: 1_000_000)

  static func families(of rows: [ServedCalls]) -> [MetricFamily] {
    func series(_ value: (ServedCalls) -> MetricValue) -> [MetricSeries] {
      rows.map { MetricSeries(labelValues: [$0.actor, $0.function, $0.result], value: value($0)) }
    }
    return [
      MetricFamily(\.meshActorCallsTotal, series: series { .number(Double($0.count)) }),
      MetricFamily(
        \.meshActorCallDurationSeconds, scale: scale,
        series: series { .histogram(counts: $0.buckets, sum: UInt64($0.seconds * Double(scale.unitsPerShown))) }),
    ]
  }
}
