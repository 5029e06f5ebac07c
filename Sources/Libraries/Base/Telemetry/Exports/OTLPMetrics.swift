import Primitives
import Protobuf

/// Metrics in OpenTelemetry's protocol, counted since the start (cumulative).
public enum OTLPMetrics {
  private static let cumulative: UInt64 = 2

  /// Whole requests (`ExportMetricsServiceRequest`), each with the count of its series. A family may span several.
  ///
  /// - Parameters:
  ///   - resource: the attributes of the entity that counted the metrics.
  ///   - started: when counting began. Like `now`, it is in nanoseconds since 1970-01-01 UTC.
  ///   - bytes: the target size of a request. A request ends after the series that reaches this size.
  public static func requests(
    _ families: [MetricFamily], resource: [(name: String, value: String)], started: UInt64, now: UInt64,
    splitAt bytes: Int = TelemetryLimits.metricsRequestBytes
  ) -> [ExportQueue.Batch] {
    var requests: [ExportQueue.Batch] = []
    var items = ProtobufWriter()
    var count = 0
    func endRequest() {
      requests.append(ExportQueue.Batch(OTLPMessage.request(items.bytes, of: resource), count: count))
      items = ProtobufWriter()
      count = 0
    }
    // Each round of the inner loop writes one metric, with as many of the family's series as fit the current request.
    for family in families {
      var rest = family.series[...]
      while !rest.isEmpty {
        var points = ProtobufWriter()
        repeat {
          let series = rest.removeFirst()
          points.write(1) { point in
            // A gauge is a current value, so it has no start time.
            if family.kind != .gauge { point.write(2, fixed: started) }
            point.write(3, fixed: now)
            write(series, of: family, to: &point)
          }
          count += 1
        } while !rest.isEmpty && items.bytes.count + points.bytes.count < bytes
        items.write(2) { write(family, points: points.bytes, to: &$0) }
        if items.bytes.count >= bytes { endRequest() }
      }
    }
    if count > 0 { endRequest() }
    return requests
  }

  private static func write(_ family: MetricFamily, points: [UInt8], to metric: inout ProtobufWriter) {
    metric.write(1, family.name)
    metric.write(2, family.help)
    switch family.kind {
    case .gauge: metric.write(5) { $0.bytes += points }
    case .counter:
      metric.write(7) { sum in
        sum.bytes += points
        sum.write(2, cumulative)
        sum.write(3, 1)  // is_monotonic
      }
    case .histogram:
      metric.write(9) { histogram in
        histogram.bytes += points
        histogram.write(2, cumulative)
      }
    }
  }

  private static func write(_ series: MetricSeries, of family: MetricFamily, to point: inout ProtobufWriter) {
    let labels = zip(series.labelNames ?? family.labelNames, series.labelValues)
    switch series.value {
    case .number(let number):
      point.write(4, double: number)
      for (name, value) in labels { OTLPMessage.write(7, name, value, to: &point) }
    case .histogram(let counts, let sum):
      point.write(4, fixed: counts.reduce(0, &+))
      point.write(5, double: Double(sum) / Double(family.scale?.unitsPerShown ?? 1))
      point.write(6, packed: counts)
      point.write(7, packed: (family.scale?.shownBounds ?? []).map(\.bitPattern))
      for exemplar in series.exemplars { write(exemplar, to: &point) }
      for (name, value) in labels { OTLPMessage.write(9, name, value, to: &point) }
    }
  }

  private static func write(_ exemplar: Exemplar, to point: inout ProtobufWriter) {
    let digits = exemplar.traceID.utf8.map { ASCII.hexValue($0) ?? 0 }
    point.write(8) { message in
      message.write(2, fixed: exemplar.unixMilliseconds * 1_000_000)
      message.write(3, double: exemplar.value)
      message.write(5, stride(from: 0, to: digits.count - 1, by: 2).map { digits[$0] << 4 | digits[$0 + 1] })
    }
  }
}
