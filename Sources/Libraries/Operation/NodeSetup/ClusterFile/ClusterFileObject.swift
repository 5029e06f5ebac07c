import MeshObjects
import Primitives

/// Reads one JSON object of the cluster file: typed fields, positions in every message, unknown keys refused.
struct ClusterFileObject {
  private let path: String
  private let what: String
  private let position: SourcePosition
  private var entries: [YAMLEntry]
  /// The keys that have been asked for, whether or not the object has them.
  private var readKeys: [String] = []

  init(_ node: YAMLNode, path: String, what: String) throws(ClusterFileError) {
    guard case .mapping(let entries) = node.value else {
      throw ClusterFileError("\(path):\(node.position.line):\(node.position.column): \(what) must be an object in braces")
    }
    self.path = path
    self.what = what
    self.entries = entries
    position = node.position
  }

  /// An error at the field `key`, or at the object when it is absent.
  func problem(_ key: String, _ message: String) -> ClusterFileError {
    let at = entries.first { $0.key == key }?.value.position ?? position
    return ClusterFileError("\(path):\(at.line):\(at.column): \(key): \(message)")
  }

  /// Reports a misspelt key if there is one, which helps more than reporting the missing key.
  private func missing(_ key: String) -> ClusterFileError {
    guard let slip = entries.first(where: { Spelling.isSlip($0.key, of: key) }) else {
      return problem(key, "is missing in \(what)")
    }
    return ClusterFileError(
      "\(path):\(slip.position.line):\(slip.position.column): unknown key '\(slip.key)' in \(what); did you mean '\(key)'?")
  }

  /// The value of a key. Null and an empty string count as absent.
  private mutating func node(_ key: String) -> YAMLNode? {
    if !readKeys.contains(key) { readKeys.append(key) }
    guard let value = entries.first(where: { $0.key == key })?.value else { return nil }
    switch value.value {
    case .null, .string(""): return nil
    default: return value
    }
  }

  mutating func string(_ key: String) throws(ClusterFileError) -> String {
    guard let text = try optionalString(key) else { throw missing(key) }
    return text
  }

  mutating func label(_ key: String) throws(ClusterFileError) -> DNSLabel {
    let text = try string(key)
    do { return try DNSLabel(text) } catch { throw problem(key, error.description) }
  }

  mutating func optionalString(_ key: String) throws(ClusterFileError) -> String? {
    guard let node = node(key) else { return nil }
    guard let text = node.stringValue else { throw problem(key, "must be a text in quotes") }
    return text
  }

  mutating func optionalBool(_ key: String) throws(ClusterFileError) -> Bool? {
    guard let node = node(key) else { return nil }
    guard let flag = node.boolValue else { throw problem(key, "must be true or false\(node.quotesHint)") }
    return flag
  }

  mutating func optionalNumber(_ key: String, in range: ClosedRange<UInt64>) throws(ClusterFileError) -> UInt64? {
    guard let node = node(key) else { return nil }
    guard let signed = node.integerValue, let number = UInt64(exactly: signed), range.contains(number) else {
      throw problem(key, "must be a number from \(range.lowerBound) to \(range.upperBound)\(node.quotesHint)")
    }
    return number
  }

  mutating func optionalObject(_ key: String) throws(ClusterFileError) -> YAMLNode? { node(key) }

  mutating func list(_ key: String) throws(ClusterFileError) -> [YAMLNode] {
    guard let node = node(key) else { throw missing(key) }
    guard case .sequence(let items) = node.value else { throw problem(key, "must be a list in square brackets") }
    return items
  }

  mutating func optionalStrings(_ key: String) throws(ClusterFileError) -> [String]? {
    guard node(key) != nil else { return nil }
    var texts: [String] = []
    for item in try list(key) {
      guard let text = item.stringValue, !text.isEmpty else { throw problem(key, "must be a list of strings") }
      texts.append(text)
    }
    return texts
  }

  mutating func optionalPorts(_ key: String) throws(ClusterFileError) -> [UInt16] {
    guard node(key) != nil else { return [] }
    let items = try list(key)
    let ports = items.compactMap { $0.integerValue.flatMap { UInt16(exactly: $0) } }.filter { $0 > 0 }
    guard ports.count == items.count else { throw problem(key, "must be a list of numbers from 1 to 65535") }
    return ports
  }

  mutating func optionalStringMap(_ key: String) throws(ClusterFileError) -> [String: String]? {
    guard let node = node(key) else { return nil }
    guard case .mapping(let items) = node.value, items.allSatisfy({ $0.value.stringValue != nil }) else {
      throw problem(key, "must be an object in braces whose values are texts in quotes")
    }
    return Dictionary(items.map { ($0.key, $0.value.stringValue ?? "") }) { $1 }
  }

  /// Accepts a key that stored files may have and that has no effect, without suggesting it.
  mutating func ignore(_ key: String) { entries.removeAll { $0.key == key } }

  /// Rejects unknown keys, which are those that were never read.
  func finish() throws(ClusterFileError) {
    guard let unknown = entries.first(where: { !readKeys.contains($0.key) }) else { return }
    let near = Spelling.nearest(to: unknown.key, among: readKeys).map { "did you mean '\($0)'? " } ?? ""
    throw ClusterFileError(
      "\(path):\(unknown.position.line):\(unknown.position.column): unknown key '\(unknown.key)' in \(what); "
        + "\(near)it may hold \(readKeys.sorted().joined(separator: ", "))")
  }
}

extension YAMLNode {
  /// A hint for the error message when a number or Boolean was written as a string.
  fileprivate var quotesHint: String { stringValue == nil ? "" : ", without quotes" }
  fileprivate var stringValue: String? { if case .string(let text) = value { text } else { nil } }
  fileprivate var boolValue: Bool? { if case .bool(let flag) = value { flag } else { nil } }
  fileprivate var integerValue: Int64? {
    switch value {
    case .int(let number): number
    case .double(let number): Int64(exactly: number)
    default: nil
    }
  }
}
