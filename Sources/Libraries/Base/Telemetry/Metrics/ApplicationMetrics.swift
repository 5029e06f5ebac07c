import Primitives

/// A metric family scraped from an application, with raw samples. Buckets and quantiles are ordinary samples.
public struct ApplicationFamily: Hashable, Sendable {
  public enum Kind: String, Hashable, Sendable {
    case counter, gauge, histogram, summary, untyped
  }

  public struct Label: Hashable, Sendable {
    public var name: String
    public var value: String

    public init(_ name: String, _ value: String) {
      self.name = name
      self.value = value
    }
  }

  public struct Sample: Hashable, Sendable {
    public var name: String
    public var labels: [Label]
    public var value: Double
    public var unixMilliseconds: Int64?
  }

  public let name: String
  public var help = ""
  public var type = Kind.untyped
  public var samples: [Sample] = []

  /// The metric type that this name permits. OpenMetrics requires a counter's samples to end in `_total`.
  func type(isOpenMetrics: Bool) -> String {
    guard isOpenMetrics else { return type.rawValue }
    let isMisnamedCounter = type == .counter && (!name.hasSuffix("_total") || name == "_total")
    return type == .untyped || isMisnamedCounter ? "unknown" : type.rawValue
  }

  /// Merges the metric families of several applications into one list, with one family per name.
  public static func merged(_ applications: [[ApplicationFamily]]) -> [ApplicationFamily] {
    var families: [String: ApplicationFamily] = [:]
    for family in applications.joined() {
      guard var known = families[family.name] else {
        families[family.name] = family
        continue
      }
      if known.type != family.type { known.type = .untyped }
      known.samples += family.samples
      families[family.name] = known
    }
    return families.values.sorted { $0.name < $1.name }
  }
}

/// Why an application's metrics cannot be read.
public struct ApplicationMetricsError: Error, Hashable, Sendable, CustomStringConvertible {
  public let line: Int
  public let reason: String
  public var description: String { "line \(line): \(reason)" }
}

/// Reads Prometheus' text format 0.0.4 as applications write it.
///
/// Prometheus rejects a whole page for one faulty line, so such lines are dropped, and so is a series that comes again.
public struct ApplicationMetrics {
  /// The labels that Prometheus makes of a metric's name, type and unit.
  private static let reservedLabels: Set<String> = ["__name__", "__type__", "__unit__"]

  private var families: [ApplicationFamily] = []
  private var index: [String: Int] = [:]
  private var typed: Set<String> = []
  private var series: Set<[UInt8]> = []
  private let identity: [ApplicationFamily.Label]

  /// - Parameter identity: labels to add to every sample. An application's own label of the same name is renamed `exported_…`, as
  ///   in Prometheus.
  /// - Throws: if the text has faulty lines and no sample, or too many series.
  public static func families(
    in text: [UInt8], identity: [ApplicationFamily.Label]
  ) throws(ApplicationMetricsError) -> [ApplicationFamily] {
    var reader = Self(identity)
    var number = 0
    var firstFault: ApplicationMetricsError?
    var rest = text[...]
    while !rest.isEmpty {
      number += 1
      let end = rest.firstIndex(of: ASCII.newline) ?? rest.endIndex
      var line = TextLine(rest[..<end])
      rest = rest[min(end + 1, rest.endIndex)...]
      do throws(ReadingError) { try reader.read(&line) } catch {
        firstFault = firstFault ?? ApplicationMetricsError(line: number, reason: error.reason)
      }
      guard max(reader.series.count, reader.families.count) <= TelemetryLimits.applicationSeriesMax else {
        throw ApplicationMetricsError(line: number, reason: "more than \(TelemetryLimits.applicationSeriesMax) series")
      }
    }
    if let firstFault, reader.series.isEmpty { throw firstFault }
    return reader.families.filter { !$0.samples.isEmpty }
  }

  private init(_ identity: [ApplicationFamily.Label]) { self.identity = identity }

  private mutating func read(_ line: inout TextLine) throws(ReadingError) {
    line.skipBlanks()
    if line.isAtEnd { return }
    if line.skip(ASCII.hash) { return readComment(&line) }
    guard let name = line.name() else { throw ReadingError("no metric's name") }
    let labels = try labels(of: &line)
    line.skipBlanks()
    guard let value = Double(line.word()) else { throw ReadingError("no value after \(name)") }
    line.skipBlanks()
    let written = line.word()
    // Prometheus reads no sign there.
    let time = Int64(written).flatMap { $0 < 0 ? nil : $0 }
    // OpenMetrics' exemplars begin with a number sign.
    guard time != nil || written.isEmpty || written == "#" else {
      throw ReadingError("no timestamp after the value of \(name)")
    }
    let isNodesOwn: Bool = name == Metric.catalogue.meshApplicationMetricsUp.name && labels.allSatisfy(\.value.isEmpty)
    guard !isNodesOwn, series.insert(Self.key(name, labels)).inserted else { return }
    let place = family(of: name)
    families[place].samples.append(
      ApplicationFamily.Sample(name: name, labels: labels + identity, value: value, unixMilliseconds: time))
  }

  /// Identifies a series as Prometheus does, for which labels have no order, and an empty one is absent.
  private static func key(_ name: String, _ labels: [ApplicationFamily.Label]) -> [UInt8] {
    var key: [UInt8] = Array(name.utf8)
    for label in labels.sorted(by: { $0.name < $1.name }) where !label.value.isEmpty {
      // UTF-8 never has this byte.
      key.append(0xFF)
      key.append(contentsOf: label.name.utf8)
      key.append(ASCII.equals)
      key.append(contentsOf: label.value.utf8)
    }
    return key
  }

  /// Parses a `HELP` or `TYPE` line, and ignores other comments.
  private mutating func readComment(_ line: inout TextLine) {
    line.skipBlanks()
    let word = line.word()
    line.skipBlanks()
    guard word == "HELP" || word == "TYPE", let name = line.name() else { return }
    line.skipBlanks()
    let place = place(named: name)
    if word == "HELP" {
      families[place].help = line.rest
    } else if typed.insert(name).inserted {
      families[place].type = ApplicationFamily.Kind(rawValue: line.word()) ?? .untyped
    }
  }

  private mutating func place(named name: String) -> Int {
    if let known = index[name] { return known }
    index[name] = families.count
    families.append(ApplicationFamily(name: name))
    return families.count - 1
  }

  /// Returns the index of a sample's family. Histogram and summary samples add a suffix to the family's name.
  private mutating func family(of sample: String) -> Int {
    if let known = index[sample] { return known }
    for ending in ["_bucket", "_sum", "_count"] where sample.hasSuffix(ending) {
      guard let known = index[String(sample.dropLast(ending.count))] else { continue }
      if families[known].type == .histogram || families[known].type == .summary { return known }
    }
    return place(named: sample)
  }

  private func labels(of line: inout TextLine) throws(ReadingError) -> [ApplicationFamily.Label] {
    var labels: [ApplicationFamily.Label] = []
    line.skipBlanks()
    if line.skip(ASCII.leftBrace) {
      while true {
        line.skipBlanks()
        if line.skip(ASCII.rightBrace) { break }
        guard let name = line.name() else { throw ReadingError("no label's name") }
        guard !name.utf8.contains(ASCII.colon), !Self.reservedLabels.contains(name) else {
          throw ReadingError("no label may be named \(name)")
        }
        guard !labels.contains(where: { $0.name == name }) else { throw ReadingError("the label \(name) comes twice") }
        line.skipBlanks()
        guard line.skip(ASCII.equals) else { throw ReadingError("no '=' after the label \(name)") }
        line.skipBlanks()
        guard let value = line.quoted() else { throw ReadingError("the value of the label \(name) is not in quotes") }
        guard labels.count < TelemetryLimits.applicationLabelsMax else { throw ReadingError("too many labels") }
        labels.append(ApplicationFamily.Label(name, value))
        line.skipBlanks()
        guard line.skip(ASCII.comma) || line.isAt(ASCII.rightBrace) else {
          throw ReadingError("no ',' or '}' after the label \(name)")
        }
      }
    }
    for place in labels.indices where identity.contains(where: { $0.name == labels[place].name }) {
      var name: String = labels[place].name
      repeat { name = "exported_" + name } while labels.contains { $0.name == name }
      labels[place].name = name
    }
    return labels
  }
}

private struct ReadingError: Error {
  let reason: String
  init(_ reason: String) { self.reason = reason }
}

/// A cursor over the unread part of a line.
private struct TextLine {
  private var bytes: ArraySlice<UInt8>

  init(_ bytes: ArraySlice<UInt8>) { self.bytes = bytes.last == ASCII.carriageReturn ? bytes.dropLast() : bytes }

  var isAtEnd: Bool { bytes.isEmpty }

  func isAt(_ byte: UInt8) -> Bool { bytes.first == byte }

  mutating func skip(_ byte: UInt8) -> Bool {
    guard bytes.first == byte else { return false }
    bytes.removeFirst()
    return true
  }

  mutating func skipBlanks() { bytes = bytes.drop { $0 == ASCII.space || $0 == ASCII.tab } }

  mutating func word() -> String {
    let word = bytes.prefix { $0 != ASCII.space && $0 != ASCII.tab }
    bytes = bytes[word.endIndex...]
    return String(decoding: word, as: UTF8.self)
  }

  /// Letters, digits, underscores and colons, with no digit first.
  mutating func name() -> String? {
    let name = bytes.prefix { ASCII.isLowerAlphanumeric(ASCII.lowercased($0)) || $0 == ASCII.underscore || $0 == ASCII.colon }
    guard let first = name.first, !(ASCII.zero...ASCII.nine).contains(first) else { return nil }
    bytes = bytes[name.endIndex...]
    return String(decoding: name, as: UTF8.self)
  }

  /// Text in double quotes, without its escapes; nil where it has no end.
  mutating func quoted() -> String? {
    guard skip(ASCII.quote) else { return nil }
    var value: [UInt8] = []
    while let byte = bytes.popFirst() {
      if byte == ASCII.quote { return Self.shown(value) }
      guard byte == ASCII.backslash else {
        value.append(byte)
        continue
      }
      guard let escaped = bytes.popFirst() else { return nil }
      value.append(escaped == UInt8(ascii: "n") ? ASCII.newline : escaped)
    }
    return nil
  }

  /// The rest of the line, with `HELP` escape sequences decoded.
  var rest: String {
    var text: [UInt8] = []
    var bytes = bytes
    while let byte = bytes.popFirst() {
      if byte == ASCII.backslash, let escaped = bytes.popFirst() {
        text.append(escaped == UInt8(ascii: "n") ? ASCII.newline : escaped)
      } else {
        text.append(byte)
      }
    }
    return text.allSatisfy { $0 == ASCII.space } ? "" : Self.shown(text)
  }

  /// The text as the page will have it, so that series which look the same there are known to be the same.
  private static func shown(_ bytes: [UInt8]) -> String {
    Exposition.shown(TextExposition.withoutControls(String(decoding: bytes, as: UTF8.self)))
  }
}
