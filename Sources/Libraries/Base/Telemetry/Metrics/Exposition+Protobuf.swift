import Primitives
import Protobuf

// The Prometheus protobuf exposition format: length-delimited `io.prometheus.client` messages.
extension Exposition {
  /// The numbers of `MetricType`.
  private enum WireType: UInt64 {
    case counter = 0
    case gauge = 1
    case untyped = 3
    case histogram = 4
  }

  /// Appends one `MetricFamily` message after its length. `metrics` writes the family's series.
  private static func append(
    _ name: String, _ help: String, _ type: WireType, to out: inout [UInt8], _ metrics: (inout ProtobufWriter) -> Void
  ) {
    var family = ProtobufWriter()
    family.write(1, name)
    family.write(2, help)
    family.write(3, type.rawValue)
    metrics(&family)
    var length = ProtobufWriter()
    length.varint(UInt64(family.bytes.count))
    out.append(contentsOf: length.bytes)
    out.append(contentsOf: family.bytes)
  }

  static func append(_ family: MetricFamily, to out: inout [UInt8]) {
    let type: WireType =
      switch family.kind {
      case .counter: .counter
      case .gauge: .gauge
      case .histogram: .histogram
      }
    append(family.name, family.help, type, to: &out) { writer in
      for series in family.series {
        writer.write(4) { metric in
          for (name, value) in zip(series.labelNames ?? family.labelNames, series.labelValues) {
            metric.label(name, shown(value))
          }
          switch series.value {
          case .number(let value):
            let valueField = type == .counter ? 3 : 2
            metric.write(valueField) { $0.write(1, fixed: value.bitPattern) }
          case .histogram(let counts, let sum):
            guard let scale = family.scale else { return }
            metric.write(7) { $0.histogram(counts, Double(sum) / Double(scale.unitsPerShown), scale.shownBounds, series) }
          }
        }
      }
    }
  }

  /// Writes histogram and summary samples under their own names, so Prometheus stores them as it would from text.
  static func append(_ family: ApplicationFamily, to out: inout [UInt8]) {
    let type: WireType =
      switch family.type {
      case .counter: .counter
      case .gauge: .gauge
      case .histogram, .summary, .untyped: .untyped
      }
    let valueField =
      switch type {
      case .counter: 3
      case .gauge: 2
      default: 5
      }
    for (name, samples) in Dictionary(grouping: family.samples, by: \.name).sorted(by: { $0.key < $1.key }) {
      append(name, family.help, type, to: &out) { writer in
        for sample in samples {
          writer.write(4) { metric in
            for label in sample.labels { metric.label(label.name, label.value) }
            metric.write(valueField) { $0.write(1, fixed: sample.value.bitPattern) }
            if let milliseconds = sample.unixMilliseconds { metric.write(6, UInt64(bitPattern: milliseconds)) }
          }
        }
      }
    }
  }
}

extension ProtobufWriter {
  fileprivate mutating func label(_ name: String, _ value: String) {
    write(1) { pair in
      pair.write(1, name)
      pair.write(2, value)
    }
  }

  /// Writes a `Histogram`: its count, its sum and the cumulative classic buckets, and then the native buckets if it has any.
  fileprivate mutating func histogram(_ counts: [UInt64], _ sum: Double, _ bounds: [Double], _ series: MetricSeries) {
    let total = counts.reduce(0, &+)
    write(1, total)
    write(2, fixed: sum.bitPattern)
    var cumulative: UInt64 = 0
    for (index, count) in counts.enumerated() {
      cumulative &+= count
      write(3) { bucket in
        bucket.write(1, cumulative)
        bucket.write(2, fixed: (index < bounds.count ? bounds[index] : .infinity).bitPattern)
        if let exemplar = series.exemplars.first(where: { $0.bucket == index }) { bucket.write(3) { $0.exemplar(exemplar) } }
      }
    }
    guard let native = series.native else { return }
    write(5, UInt64(Self.zigzag(NativeBuckets.schema)))
    write(6, fixed: NativeBuckets.zeroThreshold.bitPattern)
    // Observations from before native buckets were enabled go into the zero bucket. That is harmless, as scrapers take
    // differences.
    write(7, total &- native.total)
    spans(native)
    for exemplar in series.exemplars { write(16) { $0.exemplar(exemplar) } }
  }

  /// Writes the spans of non-empty buckets, each with its offset from the previous one, and the delta-encoded counts.
  private mutating func spans(_ native: NativeBuckets) {
    var previousSpanEnd = 0
    var index = 0
    var deltas: [Int] = []
    var previousCount = 0
    while index < native.counts.count {
      guard native.counts[index] > 0 else {
        index += 1
        continue
      }
      let start = index
      while index < native.counts.count, native.counts[index] > 0 {
        deltas.append(Int(native.counts[index]) - previousCount)
        previousCount = Int(native.counts[index])
        index += 1
      }
      let first = native.first + start
      write(12) { span in
        span.write(1, UInt64(Self.zigzag(first - previousSpanEnd)))
        span.write(2, UInt64(index - start))
      }
      previousSpanEnd = first + (index - start)
    }
    if deltas.isEmpty {
      // An empty span marks a native histogram that has observed only zeros.
      write(12) { _ in }
    }
    // Write the numbers as a packed repeated field, in which zeros must not be omitted.
    let start = open(13)
    for delta in deltas { varint(Self.zigzag(delta)) }
    close(start)
  }

  private mutating func exemplar(_ exemplar: Exemplar) {
    label("trace_id", exemplar.traceID)
    write(2, fixed: exemplar.value.bitPattern)
    write(3) { time in
      time.write(1, exemplar.unixMilliseconds / 1000)
      time.write(2, exemplar.unixMilliseconds % 1000 * 1_000_000)
    }
  }

  private static func zigzag(_ value: Int) -> UInt64 { UInt64(bitPattern: Int64(value << 1 ^ value >> 63)) }
}
