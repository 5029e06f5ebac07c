import Primitives

/// Writes metrics in the Prometheus or OpenMetrics text format.
struct TextExposition {
  /// The output buffer. With gzip, it holds only the text written since the last label set.
  private var out: [UInt8] = []
  private var gzip: GzipWriter?
  private let isOpenMetrics: Bool
  /// Caches the previous family's rendered labels by series index, since families for one kind of traffic share them.
  private var written: [(names: [String], values: [String], text: RepeatedText)] = []
  /// The offsets in `out` at which the previous line's metric name and labels repeat.
  private var cuts: [Int] = []

  init(_ format: ExpositionFormat, isCompressed: Bool) {
    isOpenMetrics = format == .openMetrics
    gzip = isCompressed ? GzipWriter() : nil
  }

  /// The output since `beginPart`. A page is produced in parts, so that it need not be in memory as a whole.
  var part: [UInt8] { gzip?.out ?? out }

  mutating func beginPart() {
    if gzip == nil { out.removeAll(keepingCapacity: true) } else { gzip?.out.removeAll(keepingCapacity: true) }
  }

  /// Ends the page with the application families whose names differ from all of the node's own.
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
      let text = Array(help.utf8)
      out.append(atMost: 2 * text.count) { [isOpenMetrics] in $0.write(escaping: text.span, quotes: isOpenMetrics) }
      out.append(ASCII.newline)
    }
    out.append(contentsOf: "# TYPE \(title) \(type)\n".utf8)
  }

  /// Appends series, at least one, until the part has `limit` bytes; returns the index of the next.
  mutating func append(_ family: MetricFamily, from first: Int, untilBytes limit: Int) -> Int {
    if first == 0 { appendTitle(family.name, help: family.help, type: family.kind.rawValue) }
    let sample =
      isOpenMetrics && family.kind == .counter && !family.name.hasSuffix("_total") ? family.name + "_total" : family.name
    let bounds = Bounds(family.scale)
    let bucket = repeated(Array("\(family.name)_bucket{".utf8))
    let plain = Array(sample.utf8)
    let sumName = Array("\(family.name)_sum".utf8)
    let countName = Array("\(family.name)_count".utf8)
    for index in first..<family.series.count {
      if index > first, part.count >= limit { return index }
      let series = family.series[index]
      let labels = labels(series.labelNames ?? family.labelNames, series.labelValues, at: index)
      switch series.value {
      case .number(let value):
        appendName(plain, labels)
        appendNumber(value)
        out.append(ASCII.newline)
      case .histogram(let counts, let sum):
        guard counts.count == bounds.starts.count - 1, let units = family.scale?.unitsPerShown else { continue }
        let count = append(bucket, labels, bounds, counts, series.exemplars)
        appendName(sumName, labels)
        appendNumber(Double(sum) / Double(units))
        out.append(ASCII.newline)
        appendName(countName, labels)
        out.appendDecimal(count)
        out.append(ASCII.newline)
      }
    }
    return family.series.count
  }

  /// The text of each bucket's line between the other labels and the count.
  private struct Bounds {
    var text: [UInt8] = []
    /// The offset in `text` at which each bucket's text begins, followed by the end of the last.
    var starts = [0]

    init(_ scale: HistogramScale?) {
      for bound in scale.map({ $0.shownBounds + [.infinity] }) ?? [] {
        text += ",le=\"\(TextExposition.decimal(bound))\"} ".utf8
        starts.append(text.count)
      }
    }
  }

  /// Appends the buckets of a histogram, and returns its count.
  ///
  /// All lines begin with the same name and labels. With gzip, only the first line spells them out. For the others, `cuts`
  /// notes where they belong, and `GzipWriter.repeatLine` inserts back-references there.
  private mutating func append(
    _ name: RepeatedText, _ labels: RepeatedText, _ bounds: Bounds, _ counts: [UInt64], _ exemplars: [Exemplar]
  ) -> UInt64 {
    let repeats = gzip != nil && name.bytes.count + labels.bytes.count <= GzipWriter.lineStartBytesMax
    let showsExemplars = isOpenMetrics && !exemplars.isEmpty
    // Each bound's text begins with a comma, which must go if `le` is the only label.
    let skippedComma = labels.bytes.isEmpty ? 1 : 0
    var cumulative = UInt64(0)
    var next = 0
    while next < counts.count {
      if next == 0 || !repeats {
        out.append(name.bytes)
        append(labels: labels)
      }
      // Batch consecutive lines until labels or an exemplar have to be written.
      let first = next
      let end = repeats && !showsExemplars ? counts.count : next + 1
      var length = out.count
      out.append(atMost: bounds.text.count + (end - first) * (ByteCursor.decimalBytesMax + 1)) { lines in
        for index in first..<end {
          if repeats, index > 0 { cuts.append(length) }
          cumulative &+= counts[index]
          let bound = (bounds.starts[index] + skippedComma)..<bounds.starts[index + 1]
          lines.write(bounds.text.span.extracting(bound))
          lines.write(decimal: cumulative)
          lines.write(ASCII.newline)
          length &+= bound.count &+ cumulative.decimalDigitCount &+ 1
        }
      }
      next = end
      guard showsExemplars, let exemplar = exemplars.first(where: { $0.bucket == first }) else { continue }
      // The exemplar goes before the line's newline.
      out.removeLast()
      append(exemplar)
      out.append(ASCII.newline)
    }
    gzip?.repeatLine(&out, cuts: cuts, name: name)
    cuts.removeAll(keepingCapacity: true)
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

  private mutating func repeated(_ bytes: [UInt8]) -> RepeatedText { gzip?.prepare(bytes) ?? RepeatedText(bytes) }

  private mutating func labels(_ names: [String], _ values: [String], at index: Int) -> RepeatedText {
    // This comparison is cheap, because arrays that share storage compare equal in constant time.
    if index < written.count, written[index].values == values, written[index].names == names { return written[index].text }
    let start = out.count
    for place in 0..<min(names.count, values.count) {
      appendLabel(names[place], Exposition.shown(values[place]), isFirst: place == 0)
    }
    let text = repeated(takeText(from: start))
    if index < written.count {
      written[index] = (names, values, text)
    } else if index == written.count {
      written.append((names, values, text))
    }
    return text
  }

  /// The format has no escape for control characters, and the page is read in terminals, too.
  static func withoutControls(_ text: String) -> String {
    guard text.utf8.contains(where: { $0 < ASCII.space || $0 >= ASCII.delete }) else { return text }
    return text.unicodeScalars.map { $0.steersTerminals && $0 != "\n" ? $0.escaped(asASCII: true) : String($0) }.joined()
  }

  private mutating func appendLabel(_ name: String, _ value: String, isFirst: Bool) {
    var name = name
    var value = Self.withoutControls(value)
    name.withUTF8 { name in
      value.withUTF8 { value in
        out.append(atMost: name.count + 2 * value.count + 4) { label in
          if !isFirst { label.write(ASCII.comma) }
          unsafe label.write(name.span)
          label.write("=\"")
          unsafe label.write(escaping: value.span, quotes: true)
          label.write(ASCII.quote)
        }
      }
    }
  }

  private mutating func takeText(from start: Int) -> [UInt8] {
    defer { out.removeSubrange(start...) }
    return Array(out[start...])
  }

  @inline(__always) private mutating func append(labels: RepeatedText) {
    guard gzip != nil else { return out.append(labels.bytes) }
    gzip?.write(&out, labels: labels)
  }

  private mutating func appendName(_ name: [UInt8], _ labels: RepeatedText) {
    out.append(atMost: name.count + 1) { line in
      line.write(name.span)
      line.write(labels.bytes.isEmpty ? ASCII.space : ASCII.leftBrace)
    }
    if labels.bytes.isEmpty { return }
    append(labels: labels)
    out.append(atMost: 2) { $0.write("} ") }
  }

  // MARK: Values

  private mutating func appendNumber(_ value: Double) {
    if value >= 0, value < 0x1p53, let whole = UInt64(exactly: value) { return out.appendDecimal(whole) }
    out.append(contentsOf: Self.decimal(value).utf8)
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
      let start = out.count
      for (place, label) in sample.labels.enumerated() { appendLabel(label.name, label.value, isFirst: place == 0) }
      appendName(Array(sample.name.utf8), RepeatedText(takeText(from: start)))
      appendNumber(sample.value)
      if let milliseconds = sample.unixMilliseconds {
        out.append(ASCII.space)
        if isOpenMetrics {
          appendNumber(Double(milliseconds) / 1000)
        } else {
          out.append(contentsOf: String(milliseconds).utf8)
        }
      }
      out.append(ASCII.newline)
    }
  }
}

extension ByteCursor {
  /// Backslash, line feed and (in label values) the double quote are escaped (exposition format 0.0.4).
  @inline(__always) fileprivate mutating func write(escaping text: Span<UInt8>, quotes: Bool) {
    var start = 0
    for index in text.indices {
      let byte = text[index]
      guard byte == ASCII.backslash || byte == ASCII.newline || (byte == ASCII.quote && quotes) else { continue }
      write(text.extracting(start..<index))
      write(ASCII.backslash)
      write(byte == ASCII.newline ? UInt8(ascii: "n") : byte)
      start = index + 1
    }
    write(text.extracting(droppingFirst: start))
  }
}

extension [UInt8] {
  @inline(__always) fileprivate mutating func append(_ bytes: [UInt8]) { append(atMost: bytes.count) { $0.write(bytes.span) } }
}
