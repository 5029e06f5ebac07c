import Primitives
import SnapshotModel
import Telemetry

/// One worker's counts of the responses that it has replaced or compressed.
struct ResponseCounts {
  /// The most policies counted by name. Further ones count as `other`.
  private static let policiesMax = 256

  private var overrides: [String: UInt64] = [:]
  /// The number of compressed responses, by content encoding.
  var compressed: [String: UInt64] = [:]
  /// Responses that went out as they were, since the encoders had no memory left.
  var uncompressed: UInt64 = 0
  /// Responses sent uncompressed because the host has no library for any coding that the client accepts.
  var lackingLibrary: UInt64 = 0

  mutating func count(_ rule: ResponseOverride) {
    overrides[overrides[rule.policy] != nil || overrides.count < Self.policiesMax ? rule.policy : "other", default: 0] += 1
  }

  var metrics: [MetricFamily] {
    func counter(_ metric: Metric.Key, _ counts: [String: UInt64]) -> MetricFamily {
      MetricFamily(
        metric,
        series: counts.sorted { $0.key < $1.key }.map { MetricSeries(labelValues: [$0.key], value: .number(Double($0.value))) })
    }
    var skipped: [String: UInt64] = compressed.isEmpty && uncompressed == 0 ? [:] : ["memory": uncompressed]
    if lackingLibrary > 0 { skipped["library"] = lackingLibrary }
    return [
      counter(\.meshResponseOverridesTotal, overrides),
      counter(\.meshResponsesCompressedTotal, compressed),
      counter(\.meshResponsesNotCompressedTotal, skipped),
    ].filter { !$0.series.isEmpty }
  }
}
