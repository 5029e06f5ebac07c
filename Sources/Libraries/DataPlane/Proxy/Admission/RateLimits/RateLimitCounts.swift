import SnapshotModel
import Telemetry
import Traffic

/// One worker's counts of the global rate limits' decisions: by domain, under Envoy's names.
struct RateLimitCounts {
  private struct Count {
    var ok: UInt64 = 0
    var overLimit: UInt64 = 0
    var errors: UInt64 = 0
    var letThrough: UInt64 = 0
  }
  private var domains: [String: Count] = [:]

  /// Counts a decision. A nil `response` means that none was available, and counts as an error.
  mutating func count(_ response: RateLimitResponse?, of filter: RateLimitFilter) {
    let hasOwnSeries = domains.count < ProxyLimits.rateLimitDomains || domains[filter.domain] != nil
    let domain = hasOwnSeries ? filter.domain : "other"
    switch response?.isOverLimit {
    case false?: domains[domain, default: Count()].ok += 1
    case true?: domains[domain, default: Count()].overLimit += 1
    case nil:
      domains[domain, default: Count()].errors += 1
      if !filter.deniesOnFailure { domains[domain, default: Count()].letThrough += 1 }
    }
  }

  /// Empty if no global rate limit has been used.
  var metrics: [MetricFamily] {
    if domains.isEmpty { return [] }
    func family(_ metric: Metric.Key, _ value: (Count) -> UInt64) -> MetricFamily {
      MetricFamily(metric, series: domains.map { MetricSeries(labelValues: [$0.key], value: .number(Double(value($0.value)))) })
    }
    return [
      family(\.envoyClusterRatelimitOk) { $0.ok },
      family(\.envoyClusterRatelimitOverLimit) { $0.overLimit },
      family(\.envoyClusterRatelimitError) { $0.errors },
      family(\.envoyClusterRatelimitFailureModeAllowed) { $0.letThrough },
    ]
  }
}
