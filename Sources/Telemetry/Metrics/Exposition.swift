import Primitives

/// A page of metrics for scrapers. Output depends only on the families given, in their order.
public enum Exposition {
  /// The whole page.
  ///
  /// - Parameter applications: metrics that applications have shown themselves.
  public static func page(
    _ families: [MetricFamily], applications: [ApplicationFamily] = [], format: ExpositionFormat = .prometheus
  ) -> [UInt8] {
    switch format {
    case .prometheus, .openMetrics:
      var parts = ExpositionParts(families, applications: applications, format: format)
      return parts.next(bytesMin: .max) ?? []
    case .protobuf:
      var page: [UInt8] = []
      for family in families where !family.series.isEmpty { append(family, to: &page) }
      for family in applications { append(family, to: &page) }
      return page
    }
  }

  /// About how many bytes of text these families take; rather more than fewer.
  public static func textBytes(of families: [MetricFamily]) -> Int {
    families.reduce(0) { sum, family in
      let lines = (family.scale?.shownBounds.count).map { $0 + 3 } ?? 1
      let labels = zip(family.labelNames, family.series.first?.labelValues ?? [])
        .reduce(0) { $0 + $1.0.utf8.count + $1.1.utf8.count + 4 }
      return sum + family.series.count * lines * (labels + family.name.utf8.count + 48) + 256
    }
  }

  public static func text(_ families: [MetricFamily], format: ExpositionFormat = .prometheus) -> String {
    String(decoding: page(families, format: format), as: UTF8.self)
  }

  /// A label value as it is shown: of a longer one, so many bytes of whole characters.
  public static func shown(_ value: String, bytesMax: Int = TelemetryLimits.labelValueBytesMax) -> String {
    guard value.utf8.count > bytesMax else { return value }
    var end = value.utf8.index(value.startIndex, offsetBy: bytesMax)
    while end.samePosition(in: value.unicodeScalars) == nil { value.utf8.formIndex(before: &end) }
    return String(value[..<end])
  }
}

/// Prometheus' text, and OpenMetrics'.
struct TextExposition {
  private(set) var out: [UInt8] = []
  private let isOpenMetrics: Bool
  /// The labels of the series in the same place of the family before: the families of a kind of traffic share them.
  private var written: [(names: [String], values: [String], text: [UInt8])] = []

  init(_ format: ExpositionFormat) { isOpenMetrics = format == .openMetrics }

  mutating func beginPart() { out.removeAll(keepingCapacity: true) }

  /// - Parameter applications: families that the node does not have itself.
  mutating func finish(with applications: [ApplicationFamily]) {
    for family in applications {
      appendTitle(family.name, help: family.help, type: family.type(isOpenMetrics: isOpenMetrics))
      append(samplesOf: family)
    }
    if isOpenMetrics { out.append(contentsOf: "# EOF\n".utf8) }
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
    let bounds = (family.scale.map { $0.shownBounds + [.infinity] } ?? []).map { Array("\(Self.decimal($0))\"} ".utf8) }
    for (index, series) in zip(first..., family.series[first...]) {
      if index > first, out.count >= limit { return index }
      let labels = labels(of: series, at: index, in: family)
      switch series.value {
      case .number(let value):
        appendName(sample, labels)
        appendNumber(value)
        out.append(0x0A)
      case .histogram(let counts, let sum):
        guard let scale = family.scale else { continue }
        append(family.name, labels, bounds, counts, Double(sum) / Double(scale.unitsPerShown), series.exemplars)
      }
    }
    return family.series.count
  }

  /// - Parameter bounds: each with what follows it up to the number.
  private mutating func append(
    _ name: String, _ labels: [UInt8], _ bounds: [[UInt8]], _ counts: [UInt64], _ sum: Double, _ exemplars: [Exemplar]
  ) {
    var start: [UInt8] = []
    start.reserveCapacity(name.utf8.count + labels.count + 16)
    start += name.utf8
    start += "_bucket{".utf8
    start += labels
    start += (labels.isEmpty ? "le=\"" : ",le=\"").utf8
    var cumulative: UInt64 = 0
    for (index, count) in counts.enumerated() {
      cumulative &+= count
      let bound = bounds[min(index, bounds.count - 1)]
      out.append(atMost: start.count + bound.count + ByteCursor.decimalBytesMax) { line in
        line.write(start.span)
        line.write(bound.span)
        line.write(decimal: cumulative)
      }
      if isOpenMetrics, let exemplar = exemplars.first(where: { $0.bucket == index }) { append(exemplar) }
      out.append(0x0A)
    }
    appendName(name, suffix: "_sum", labels)
    appendNumber(sum)
    out.append(0x0A)
    appendName(name, suffix: "_count", labels)
    out.appendDecimal(cumulative)
    out.append(0x0A)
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
    let start = out.count
    for (name, value) in zip(names, series.labelValues) {
      if out.count > start { out.append(0x2C) }
      out.append(contentsOf: name.utf8)
      out.append(contentsOf: "=\"".utf8)
      appendEscaped(Exposition.shown(value), quotes: true)
      out.append(0x22)
    }
    let text = Array(out[start...])
    out.removeSubrange(start...)
    if index < written.count {
      written[index] = (names, series.labelValues, text)
    } else if index == written.count {
      written.append((names, series.labelValues, text))
    }
    return text
  }

  private mutating func appendName(_ name: String, suffix: String = "", _ labels: [UInt8]) {
    out.append(contentsOf: name.utf8)
    out.append(contentsOf: suffix.utf8)
    if !labels.isEmpty {
      out.append(0x7B)
      out.append(contentsOf: labels)
      out.append(0x7D)
    }
    out.append(0x20)
  }

  // MARK: Values

  private mutating func appendNumber(_ value: Double) { out.append(contentsOf: Self.decimal(value).utf8) }

  /// Backslash, line feed and (in label values) the double quote are escaped (exposition format 0.0.4).
  private mutating func appendEscaped(_ text: String, quotes: Bool) {
    guard text.utf8.contains(where: { $0 == 0x5C || $0 == 0x0A || $0 == 0x22 }) else { return out += text.utf8 }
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
      out.append(contentsOf: sample.name.utf8)
      if !sample.labels.isEmpty {
        out.append(0x7B)
        for (index, label) in sample.labels.enumerated() {
          if index > 0 { out.append(0x2C) }
          out.append(contentsOf: label.name.utf8)
          out.append(contentsOf: "=\"".utf8)
          appendEscaped(label.value, quotes: true)
          out.append(0x22)
        }
        out.append(0x7D)
      }
      out.append(0x20)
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
