import Primitives

/// Prometheus' text, and OpenMetrics'.
struct TextExposition {
  /// With compression, only the text since the last labels.
  private var out: [UInt8] = []
  private var gzip: GzipWriter?
  private let isOpenMetrics: Bool
  /// The labels of the series in the same place of the family before: the families of a kind of traffic share them.
  private var written: [(names: [String], values: [String], text: [UInt8])] = []

  init(_ format: ExpositionFormat, isCompressed: Bool) {
    isOpenMetrics = format == .openMetrics
    gzip = isCompressed ? GzipWriter() : nil
  }

  var part: [UInt8] { gzip?.out ?? out }

  mutating func beginPart() {
    if gzip == nil { out.removeAll(keepingCapacity: true) } else { gzip?.out.removeAll(keepingCapacity: true) }
  }

  /// - Parameter applications: families that the node does not have itself.
  mutating func finish(with applications: [ApplicationFamily]) {
    for family in applications {
      appendTitle(family.name, help: family.help, type: family.type(isOpenMetrics: isOpenMetrics))
      append(samplesOf: family)
    }
    if isOpenMetrics { out.append(contentsOf: "# EOF\n".utf8) }
    gzip?.finish(with: &out)
  }

  private mutating func appendTitle(_ name: String, help: String, type: String) {
    // OpenMetrics names a counter's family without the `_total` of its sample.
    let title = isOpenMetrics && type == "counter" && name.hasSuffix("_total") ? String(name.dropLast(6)) : name
    if !help.isEmpty {
      out.append(contentsOf: "# HELP \(title) ".utf8)
      appendEscaped(help, quotes: isOpenMetrics)
      out.append(0x0A)
    }
    out.append(contentsOf: "# TYPE \(title) \(type)\n".utf8)
  }

  /// Appends series, at least one, until the part has `limit` bytes; returns the index of the next.
  mutating func append(_ family: MetricFamily, from first: Int, untilBytes limit: Int) -> Int {
    if first == 0 { appendTitle(family.name, help: family.help, type: family.kind.rawValue) }
    let sample =
      isOpenMetrics && family.kind == .counter && !family.name.hasSuffix("_total") ? family.name + "_total" : family.name
    let bounds = (family.scale.map { $0.shownBounds + [.infinity] } ?? []).map { Array(",le=\"\(Self.decimal($0))\"} ".utf8) }
    let bucket = Array("\(family.name)_bucket{".utf8)
    for (index, series) in zip(first..., family.series[first...]) {
      if index > first, part.count >= limit { return index }
      let labels = labels(of: series, at: index, in: family)
      switch series.value {
      case .number(let value):
        appendName(sample, labels)
        appendNumber(value)
        out.append(0x0A)
      case .histogram(let counts, let sum):
        guard let scale = family.scale else { continue }
        let count = append(bucket, labels, bounds, counts, series.exemplars)
        appendName(family.name, suffix: "_sum", labels)
        appendNumber(Double(sum) / Double(scale.unitsPerShown))
        out.append(0x0A)
        appendName(family.name, suffix: "_count", labels)
        out.appendDecimal(count)
        out.append(0x0A)
      }
    }
    return family.series.count
  }

  /// Appends the buckets of a histogram, and returns its count.
  ///
  /// - Parameter bounds: each with all that stands between the other labels and the number.
  private mutating func append(
    _ name: [UInt8], _ labels: [UInt8], _ bounds: [[UInt8]], _ counts: [UInt64], _ exemplars: [Exemplar]
  ) -> UInt64 {
    var cumulative: UInt64 = 0
    let showsExemplars = isOpenMetrics && !exemplars.isEmpty
    for (index, count) in counts.enumerated() {
      cumulative &+= count
      let bound = bounds[min(index, bounds.count - 1)]
      out.append(atMost: name.count) { $0.write(name.span) }
      append(labels: labels)
      out.append(atMost: bound.count + ByteCursor.decimalBytesMax + 1) { line in
        line.write(bound.span.extracting(droppingFirst: labels.isEmpty ? 1 : 0))
        line.write(decimal: cumulative)
        line.write(0x0A)
      }
      guard showsExemplars, let exemplar = exemplars.first(where: { $0.bucket == index }) else { continue }
      out.removeLast()
      append(exemplar)
      out.append(0x0A)
    }
    return cumulative
  }

  private mutating func append(_ exemplar: Exemplar) {
    let milliseconds = exemplar.unixMilliseconds
    let fraction = String(milliseconds % 1000 + 1000).dropFirst()
    out.append(
      contentsOf:
        " # {trace_id=\"\(exemplar.traceID)\"} \(Self.decimal(exemplar.value)) \(milliseconds / 1000).\(fraction)".utf8)
  }

  // MARK: Labels

  private mutating func labels(of series: MetricSeries, at index: Int, in family: MetricFamily) -> [UInt8] {
    let names = series.labelNames ?? family.labelNames
    // Arrays that share their storage are equal at once.
    if index < written.count, written[index].values == series.labelValues, written[index].names == names {
      return written[index].text
    }
    let text = text(of: zip(names, series.labelValues).lazy.map { ($0, Exposition.shown($1)) })
    if index < written.count {
      written[index] = (names, series.labelValues, text)
    } else if index == written.count {
      written.append((names, series.labelValues, text))
    }
    return text
  }

  private mutating func text(of labels: some Sequence<(String, String)>) -> [UInt8] {
    let start = out.count
    for (name, value) in labels {
      if out.count > start { out.append(0x2C) }
      out.append(name)
      out.append(atMost: 2) { $0.write("=\"") }
      appendEscaped(value, quotes: true)
      out.append(0x22)
    }
    defer { out.removeSubrange(start...) }
    return Array(out[start...])
  }

  @inline(__always) private mutating func append(labels: [UInt8]) {
    guard gzip != nil else { return out.append(atMost: labels.count) { $0.write(labels.span) } }
    gzip?.write(&out, labels: labels)
  }

  private mutating func appendName(_ name: String, suffix: String = "", _ labels: [UInt8]) {
    out.append(name)
    out.append(suffix)
    if !labels.isEmpty {
      out.append(0x7B)
      append(labels: labels)
      out.append(0x7D)
    }
    out.append(0x20)
  }

  // MARK: Values

  private mutating func appendNumber(_ value: Double) { out.append(contentsOf: Self.decimal(value).utf8) }

  /// Backslash, line feed and (in label values) the double quote are escaped (exposition format 0.0.4).
  private mutating func appendEscaped(_ text: String, quotes: Bool) {
    let start = out.count
    out.append(text)
    guard (start..<out.count).contains(where: { out[$0] == 0x5C || out[$0] == 0x0A || out[$0] == 0x22 }) else { return }
    out.removeSubrange(start...)
    for byte in text.utf8 {
      switch byte {
      case 0x5C: out.append(contentsOf: [0x5C, 0x5C])
      case 0x0A: out.append(contentsOf: [0x5C, 0x6E])
      case 0x22 where quotes: out.append(contentsOf: [0x5C, 0x22])
      default: out.append(byte)
      }
    }
  }

  static func decimal(_ value: Double) -> String {
    if value.isNaN { return "NaN" }
    if value.isInfinite { return value < 0 ? "-Inf" : "+Inf" }
    if value == value.rounded(), abs(value) < 0x1p53 { return String(Int64(value)) }
    return value.description
  }

  // MARK: Applications

  mutating func append(samplesOf family: ApplicationFamily) {
    for sample in family.samples {
      appendName(sample.name, text(of: sample.labels.lazy.map { ($0.name, $0.value) }))
      appendNumber(sample.value)
      if let milliseconds = sample.unixMilliseconds {
        out.append(0x20)
        if isOpenMetrics {
          appendNumber(Double(milliseconds) / 1000)
        } else {
          out.append(contentsOf: String(milliseconds).utf8)
        }
      }
      out.append(0x0A)
    }
  }
}

extension [UInt8] {
  fileprivate mutating func append(_ text: String) {
    var text = text
    text.withUTF8 { bytes in append(atMost: bytes.count) { unsafe $0.write(bytes.span) } }
  }
}
