import Primitives

/// A value decoded from a mapping by asking for each of its fields once.
protocol FieldDecodable {
  /// Must read every field of the schema unconditionally, because unread fields are reported as unknown.
  init(_ fields: inout Fields)
}

/// Decodes the fields of one YAML mapping. Reading a field checks its type, and unread fields are reported as unknown.
///
/// A wrong value is reported and decodes as absent, so one pass finds everything that is wrong.
struct Fields {
  let path: FieldPath
  var report: Report
  let entries: [YAMLEntry]
  private var asked: [String] = []

  init(_ entries: [YAMLEntry], path: FieldPath, report: consuming Report) {
    self.entries = entries
    self.path = path
    self.report = report
  }

  // The generic readers are not specialised: doing so for about 300 types took a tenth of this target's build time.

  /// Decodes a mapping; anything else is an error and nil.
  @inline(never) @_semantics("optimize.sil.specialize.generic.never")
  static func decode<T: FieldDecodable>(_ node: YAMLNode, at path: FieldPath, into report: inout Report) -> T? {
    decode(node, at: path, into: &report) { T(&$0) }
  }

  @inline(never) @_semantics("optimize.sil.specialize.generic.never")
  static func decode<T>(_ node: YAMLNode, at path: FieldPath, into report: inout Report, _ read: (inout Fields) -> T?)
    -> T?
  {
    guard case .mapping(let entries) = node.value else {
      report.error(path, "expected a mapping, found \(node.kind)", hint: LookAlike.hint(in: node))
      return nil
    }
    var fields = Fields(report.isProtobufJSON ? entries.inCamelCase : entries, path: path, report: report)
    let value = read(&fields)
    fields.reportUnknown()
    report = fields.report
    return value
  }

  /// The value written under `name`; null counts as absent, as in Kubernetes.
  mutating func value(_ name: String) -> YAMLNode? {
    asked.append(name)
    guard let entry = entries.first(where: { $0.key == name }) else { return nil }
    if case .null = entry.value.value { return nil }
    return entry.value
  }

  /// Whether the field is written (and not null).
  mutating func has(_ name: String) -> Bool { value(name) != nil }

  /// Whether the document contains this field, which is not part of the schema.
  func hasForeign(_ name: String) -> Bool { entries.contains { $0.key == name } }

  /// The non-null fields that the decoder has not read.
  var unread: [String] { entries.filter { !asked.contains($0.key) && DocumentTree($0.value).exists }.map(\.key) }

  /// Returns the entries of a mapping with arbitrary keys. Nil if it is absent, or is not a mapping, which is reported.
  mutating func entries(of name: String) -> [YAMLEntry]? {
    guard let node = value(name) else { return nil }
    guard case .mapping(let entries) = node.value else {
      mismatch(name, "a mapping", node)
      return nil
    }
    return entries
  }

  // MARK: Findings about fields of this mapping

  mutating func error(_ name: String, _ reason: String, hint: String? = nil) {
    report.error(name.isEmpty ? path : path / name, reason, hint: hint)
  }

  private mutating func mismatch(_ name: String, _ expected: String, _ node: YAMLNode) {
    var hint: String?
    if expected == "a string" {
      switch node.value {
      case .bool, .int, .double: hint = "put it in quotes"
      default: break
      }
    } else if case .string(let text) = node.value {
      let isStringWithoutQuotes: Bool = if case .string = ScalarResolution.plain(text) { true } else { false }
      if !isStringWithoutQuotes { hint = "leave the quotes out" }
    }
    error(name, "expected \(expected), found \(node.kind)", hint: hint)
  }

  func reportUnknownFields(into report: inout Report) {
    for entry in entries where !asked.contains(entry.key) {
      if report.isFull { return }
      let hint =
        Self.dash(entry.key) ?? Spelling.nearest(to: entry.key, among: asked).map { "did you mean '\($0)'?" }
        ?? (asked.count <= 12 && !asked.isEmpty ? "known fields: \(asked.sorted().joined(separator: ", "))" : nil)
      let reason = "unknown field '\(entry.key.prefix(100))'"
      // Still reject a likely typo, because the intended field may restrict access.
      if report.isProtobufJSON, slipAdvice(for: entry.key) == nil {
        report.warning(path / entry.key, "\(reason), which Istio ignores, too", hint: hint)
      } else {
        report.error(path / entry.key, reason, hint: hint)
      }
    }
  }

  private mutating func reportUnknown() { reportUnknownFields(into: &report) }

  // MARK: Scalars

  mutating func string(_ name: String) -> String? {
    guard let node = value(name) else { return nil }
    guard case .string(let text) = node.value else {
      mismatch(name, "a string", node)
      return nil
    }
    return text
  }

  /// Reads a scalar as a string, even if YAML would parse it as a number or a boolean.
  mutating func scalar(_ name: String) -> String? {
    switch value(name)?.value {
    case .int(let number): "\(number)"
    case .bool(let flag): "\(flag)"
    default: string(name)
    }
  }

  /// A string that must be written and not empty.
  mutating func requiredString(_ name: String) -> String {
    let before = report.findings.count
    if let text = string(name), !text.isEmpty { return text }
    if report.findings.count == before { error(name, "required") }
    return ""
  }

  mutating func bool(_ name: String) -> Bool? {
    guard let node = value(name) else { return nil }
    guard case .bool(let flag) = node.value else {
      mismatch(name, "true or false", node)
      return nil
    }
    return flag
  }

  mutating func int(_ name: String, in range: ClosedRange<Int>) -> Int? {
    guard let node = value(name) else { return nil }
    return integer(node, name, range)
  }

  private mutating func integer(_ node: YAMLNode, _ name: String, _ range: ClosedRange<Int>) -> Int? {
    let number: Int64
    switch node.value {
    case .int(let value): number = value
    case .double(let value):
      guard let whole = Int64(exactly: value) else {
        mismatch(name, "a whole number", node)
        return nil
      }
      number = whole
    default:
      mismatch(name, "a number", node)
      return nil
    }
    guard let value = Int(exactly: number), range.contains(value) else {
      let what = range == 1...65535 ? "port must be" : "must be"
      error(name, "\(number) is out of range: \(what) between \(range.lowerBound)-\(range.upperBound)")
      return nil
    }
    return value
  }

  mutating func requiredInt(_ name: String, in range: ClosedRange<Int>) -> Int? {
    let before = report.findings.count
    let value = int(name, in: range)
    if value == nil && report.findings.count == before { error(name, "required") }
    return value
  }

  /// A TCP port, 1–65535.
  mutating func port(_ name: String) -> UInt16? { int(name, in: 1...65535).map { UInt16(truncatingIfNeeded: $0) } }
  /// Generated manifests write 0 for a port that is not set.
  mutating func portUnlessZero(_ name: String) -> UInt16? {
    if case .int(0)? = value(name)?.value { nil } else { port(name) }
  }
  mutating func requiredPort(_ name: String) -> UInt16 {
    UInt16(truncatingIfNeeded: requiredInt(name, in: 1...65535) ?? 0)
  }

  mutating func number(_ name: String, in range: ClosedRange<Double>) -> Double? {
    guard let node = value(name) else { return nil }
    let number: Double
    switch node.value {
    case .int(let value): number = Double(value)
    case .double(let value): number = value
    default:
      mismatch(name, "a number", node)
      return nil
    }
    guard range.contains(number) else {
      error(name, "\(number) is out of range: must be \(range.lowerBound)–\(range.upperBound)")
      return nil
    }
    return number
  }

  /// A duration such as `1.5s` or `250ms` in whole milliseconds: at least `min`, and at least one where it is not zero.
  mutating func duration(_ name: String, min: Duration = .milliseconds(1)) -> Duration? {
    guard let node = value(name) else { return nil }
    let advice = "write a number with a unit, such as 7s, 1.5s, 250ms or 1h"
    guard case .string(let text) = node.value else {
      error(name, "expected a duration, found \(node.kind)", hint: advice)
      return nil
    }
    guard let duration = DurationForm.parse(text) else {
      error(name, "'\(text.prefix(60))' is not a duration", hint: advice)
      return nil
    }
    guard duration >= min, duration == .zero || duration >= .milliseconds(1) else {
      let least = max(min, .milliseconds(1))
      error(name, "a duration of \(text) is too short: must be at least \(DurationForm.text(least))")
      return nil
    }
    if duration.nanosecondsClamped % 1_000_000 != 0 { error(name, "a duration of \(text) has parts of a millisecond") }
    return duration
  }

  /// Reads an enum value by its name.
  @inline(never) @_semantics("optimize.sil.specialize.generic.never")
  mutating func name<T: RawRepresentable & CaseIterable>(_ name: String) -> T? where T.RawValue == String {
    guard let text = string(name) else { return nil }
    if let value = T(rawValue: text) { return value }
    let names = T.allCases.map(\.rawValue)
    let hint = Spelling.nearest(to: text, among: names).map { "did you mean '\($0)'?" }
    error(name, "'\(text.prefix(60))' is not one of \(names.joined(separator: ", "))", hint: hint)
    return nil
  }

  // MARK: Collections

  mutating func object<T: FieldDecodable>(_ name: String) -> T? {
    guard let node = value(name) else { return nil }
    return Fields.decode(node, at: path / name, into: &report)
  }

  /// Decodes a nested mapping that needs no type of its own. Fields that `read` does not ask for are reported as unknown.
  @discardableResult
  mutating func object<T>(_ name: String, _ read: (inout Fields) -> T?) -> T? {
    guard let node = value(name) else { return nil }
    return Fields.decode(node, at: path / name, into: &report, read)
  }

  mutating func required<T: FieldDecodable>(_ name: String) -> T? { self.required(name) { T(&$0) } }

  mutating func required<T>(_ name: String, _ read: (inout Fields) -> T?) -> T? {
    guard let node = value(name) else {
      error(name, "required")
      return nil
    }
    return Fields.decode(node, at: path / name, into: &report, read)
  }

  mutating func list<T: FieldDecodable>(_ name: String) -> [T] {
    sequence(name) { (node, path, report) in Fields.decode(node, at: path, into: &report) }
  }

  /// Decodes a list of mappings, each as `object(_:_:)` does.
  mutating func list<T>(_ name: String, _ read: (inout Fields) -> T?) -> [T] {
    sequence(name) { (node, path, report) in Fields.decode(node, at: path, into: &report, read) }
  }

  mutating func strings(_ name: String) -> [String] {
    sequence(name) { (node, path, report) in
      if case .string(let text) = node.value { return text }
      report.error(path, "expected a string, found \(node.kind)", hint: Self.advice(for: node))
      return nil
    }
  }

  mutating func ints(_ name: String, in range: ClosedRange<Int>) -> [Int] {
    sequence(name) { (node, path, report) in Self.int(node, at: path, in: range, into: &report) }
  }

  private static func int(_ node: YAMLNode, at path: FieldPath, in range: ClosedRange<Int>, into report: inout Report) -> Int? {
    if case .int(let number) = node.value, let value = Int(exactly: number), range.contains(value) { return value }
    report.error(path, "expected a number in \(range.lowerBound)–\(range.upperBound), found \(node.kind)")
    return nil
  }

  /// Returns a hint for a value that should be a string but is not.
  private static func advice(for node: YAMLNode, nested: String? = nil) -> String? {
    switch node.value {
    case .null: "write '' for an empty text"
    case .mapping, .sequence: nested
    default: "put it in quotes"
    }
  }

  @inline(never) @_semantics("optimize.sil.specialize.generic.never")
  private mutating func sequence<T>(_ name: String, _ decode: (YAMLNode, FieldPath, inout Report) -> T?) -> [T] {
    guard let node = value(name) else { return [] }
    guard case .sequence(let items) = node.value else {
      error(name, "expected a list, found \(node.kind)", hint: LookAlike.hint(in: node) ?? "start each item with '- '")
      return []
    }
    guard items.count <= ConfigLimits.itemsMax else {
      error(name, "a list of \(items.count) items; at most \(ConfigLimits.itemsMax) are accepted", hint: "split the object")
      return []
    }
    var values: [T] = []
    for (index, item) in items.enumerated() {
      if let value = decode(item, (path / name)[index], &report) { values.append(value) }
    }
    return values
  }

  /// A mapping with free keys, in the order of its keys' bytes.
  mutating func map<T: FieldDecodable>(_ name: String) -> [Keyed<T>] {
    entries(name) { (node, path, report) in Fields.decode(node, at: path, into: &report) }
  }

  /// - Parameter nested: the hint for the error about a value that is a mapping or a list.
  mutating func stringMap(_ name: String, nested: String? = nil, nullIsEmpty: Bool = false) -> [String: String] {
    let pairs: [Keyed<String>] = entries(name) { (node, path, report) in
      if nullIsEmpty, case .null = node.value { return "" }
      if case .string(let text) = node.value { return text }
      report.error(path, "expected a string, found \(node.kind)", hint: Self.advice(for: node, nested: nested))
      return nil
    }
    return Dictionary(pairs.map { ($0.key, $0.value) }) { first, _ in first }
  }

  mutating func intMap(_ name: String, in range: ClosedRange<Int>) -> [Keyed<Int>] {
    entries(name) { (node, path, report) in Self.int(node, at: path, in: range, into: &report) }
  }

  @inline(never) @_semantics("optimize.sil.specialize.generic.never")
  private mutating func entries<T>(
    _ name: String, _ decode: (YAMLNode, FieldPath, inout Report) -> T?
  ) -> [Keyed<T>] {
    guard let node = value(name) else { return [] }
    guard case .mapping(let entries) = node.value else {
      error(name, "expected a mapping, found \(node.kind)")
      return []
    }
    guard entries.count <= ConfigLimits.itemsMax else {
      error(name, "a mapping of \(entries.count) keys; at most \(ConfigLimits.itemsMax) are accepted", hint: "split the object")
      return []
    }
    var values: [Keyed<T>] = []
    for entry in entries {
      if let value = decode(entry.value, path / name / entry.key, &report) {
        values.append(Keyed(key: entry.key, value: value))
      }
    }
    return values.sorted { $0.key.utf8.lexicographicallyPrecedes($1.key.utf8) }
  }

  /// Accepts these fields without validating them, for parts of third-party schemas that the mesh does not use.
  mutating func ignore(_ names: String...) { asked.append(contentsOf: names) }

  /// Accepts every field: for objects of which only some fields are read.
  mutating func ignoreOthers() { asked.append(contentsOf: entries.map(\.key)) }

  /// Accepts the remaining fields of a partly supported schema, except likely typos of supported ones. Call it after reading all
  /// fields.
  mutating func ignoreUnread() {
    for entry in entries where !asked.contains(entry.key) {
      guard let hint = slipAdvice(for: entry.key) else { continue }
      report.errorUnlessStored(path / entry.key, "unknown field '\(entry.key.prefix(100))'", hint: hint)
    }
    ignoreOthers()
  }

  func slipAdvice(for key: String) -> String? {
    Self.dash(key) ?? asked.first { Spelling.isSlip(key, of: $0) }.map { "did you mean '\($0)'?" }
  }

  /// Returns a hint for a missing space after a dash: `-port: 80` is a field, whereas `- port: 80` is a list item.
  private static func dash(_ key: String) -> String? {
    key.hasPrefix("-") ? "put a space after '-' for an item of a list" : nil
  }

  /// A scalar that is an integer or a string (Kubernetes' IntOrString).
  mutating func intOrString(_ name: String) -> IntOrString? {
    guard let node = value(name) else { return nil }
    switch node.value {
    case .int, .double: return integer(node, name, 1...65535).map { .int($0) }
    case .string(let text): return .string(text)
    default:
      mismatch(name, "a number or a string", node)
      return nil
    }
  }
}

/// A number or a name (`targetPort`).
public enum IntOrString: Hashable, Sendable {
  case int(Int)
  case string(String)
}

/// An entry of a mapping with free keys.
public struct Keyed<Value> {
  public let key: String
  public let value: Value
}
extension Keyed: Sendable where Value: Sendable {}
extension Keyed: Equatable where Value: Equatable {}
extension Keyed: Hashable where Value: Hashable {}
