import Primitives

/// Writes a JSON reader's events as block-style YAML that parses back to the same tree.
struct YAMLWriter {
  typealias Event = JSONReader.Event

  /// A non-empty object or list that is being written.
  private struct Level {
    let isObject: Bool
    /// The indentation of this level's keys or dashes.
    let column: Int
  }

  private var text: [UInt8] = []
  private var levels: [Level] = []
  /// The start event of an object or list, held back until it is known whether the collection is empty.
  private var opened: Event?
  /// Members of the outermost object, each with where it begins.
  private var members: [(name: String, start: Int)] = []

  private static let newline: UInt8 = 0x0A
  private static let blank: UInt8 = 0x20
  /// YAML lets a key without `?` have 1,024 characters.
  private static let implicitKeyBytesMax: Int = 1_000

  mutating func write(_ event: Event) {
    if event == .end {
      if let opened { finishLine(opened == .beginObject ? "{}" : "[]") } else { levels.removeLast() }
      opened = nil
      return
    }
    if let opened { enter(opened) }
    opened = nil
    if case .name(let name) = event { return key(name) }
    if let level = levels.last, !level.isObject {
      indent(level.column)
      text.append(ASCII.hyphen)
    }
    switch event {
    case .beginObject, .beginArray: opened = event
    case .null: finishLine("null")
    case .bool(let flag): finishLine(flag ? "true" : "false")
    case .number(let number): finishLine(number)
    case .string(let string):
      text.append(Self.blank)
      scalar(string)
      text.append(Self.newline)
    case .name, .end: return
    }
  }

  private mutating func enter(_ event: Event) {
    let isObject = event == .beginObject
    guard let parent = levels.last else {
      levels.append(Level(isObject: isObject, column: 0))
      return
    }
    // The first key of an object in a list stands beside the dash.
    text.append(isObject && !parent.isObject ? Self.blank : Self.newline)
    // The dashes of a list in an object stand in the column of its key. Everything else is indented.
    let isListInObject: Bool = !isObject && parent.isObject
    levels.append(Level(isObject: isObject, column: parent.column + (isListInObject ? 0 : 2)))
  }

  private mutating func key(_ name: String) {
    if levels.count == 1 { members.append((name, text.count)) }
    if text.last == Self.newline { indent(levels.last?.column ?? 0) }
    let start = text.count
    scalar(name)
    if text.count - start > Self.implicitKeyBytesMax {
      text.insert(contentsOf: "? ".utf8, at: start)
      text.append(Self.newline)
      indent(levels.last?.column ?? 0)
    }
    text.append(ASCII.colon)
  }

  private mutating func indent(_ column: Int) { for _ in 0..<column { text.append(Self.blank) } }

  private mutating func finishLine(_ word: String) {
    text.append(Self.blank)
    text += word.utf8
    text.append(Self.newline)
  }

  /// Writes a string unquoted if it parses back unchanged, and otherwise double-quoted with JSON escapes.
  private mutating func scalar(_ string: String) {
    if Self.isPlain(string) { text += string.utf8 } else { JSONText.append(string, to: &text, isForPeople: true) }
  }

  /// Returns the output, with `apiVersion`, `kind`, `metadata` and `spec` first, as is conventional.
  consuming func finished() -> [UInt8] {
    guard !members.isEmpty else { return Array(text.drop { $0 == Self.newline || $0 == Self.blank }) }
    let ends = members.dropFirst().map(\.start) + [text.count]
    let parts = zip(members, ends).map { (name: $0.name, text: text[$0.start..<$1]) }
    let heads = ["apiVersion", "kind", "metadata", "spec"]
    var ordered: [UInt8] = []
    ordered.reserveCapacity(text.count)
    for head in heads { for part in parts where part.name == head { ordered += part.text } }
    for part in parts where !heads.contains(part.name) { ordered += part.text }
    return ordered
  }

  /// Whether the text can be written without quotes, so that every YAML reader takes it for the same string.
  private static func isPlain(_ text: String) -> Bool {
    var previous: UInt8 = 0
    var mayBeNumber = true
    for byte in text.utf8 {
      if byte < ASCII.space || byte >= ASCII.delete { return false }
      let beginsComment = byte == ASCII.hash && previous == blank
      let endsKey = byte == blank && previous == ASCII.colon
      if beginsComment || endsKey { return false }
      mayBeNumber = mayBeNumber && isOfNumbers(byte)
      previous = byte
    }
    guard let first = text.utf8.first, previous != ASCII.colon, previous != blank else { return false }
    // Other readers take dates, and numbers with leading zeros or underscores, for numbers, and single letters for booleans.
    if ASCII.isDigit(first) { return !mayBeNumber && isString(text) }
    if first == ASCII.dot { return !text.utf8.starts(with: "...".utf8) && isString(text) }
    let isLetter = ASCII.lowercased(first) >= ASCII.lowerA && ASCII.lowercased(first) <= ASCII.lowerZ
    guard isLetter || first == ASCII.slash || first == ASCII.underscore else { return false }
    return isString(text) && !(text.utf8.count == 1 && ["y", "Y", "n", "N"].contains(text))
  }

  private static func isString(_ text: String) -> Bool {
    if case .string = ScalarResolution.plain(text) { true } else { false }
  }

  /// Whether the byte can occur in a number, date or time.
  private static func isOfNumbers(_ byte: UInt8) -> Bool {
    switch byte {
    case ASCII.zero...ASCII.nine, ASCII.plus, ASCII.hyphen, ASCII.dot, ASCII.colon, UInt8(ascii: "E"), UInt8(ascii: "T"),
      UInt8(ascii: "X"), ASCII.upperZ, ASCII.underscore, UInt8(ascii: "e"), UInt8(ascii: "o"), UInt8(ascii: "x"):
      true
    default: false
    }
  }
}

extension YAMLNode {
  /// The tree as block-style YAML that parses back to it.
  public var yaml: String {
    var writer = YAMLWriter()
    write(to: &writer)
    return String(decoding: writer.finished(), as: UTF8.self)
  }

  func write(to writer: inout YAMLWriter) {
    switch value {
    case .null: writer.write(.null)
    case .bool(let flag): writer.write(.bool(flag))
    case .int(let number): writer.write(.number(String(number)))
    case .double(let number): writer.write(.number(String(number)))
    case .string(let text): writer.write(.string(text))
    case .sequence(let items):
      writer.write(.beginArray)
      for item in items { item.write(to: &writer) }
      writer.write(.end)
    case .mapping(let entries):
      writer.write(.beginObject)
      for entry in entries {
        writer.write(.name(entry.key))
        entry.value.write(to: &writer)
      }
      writer.write(.end)
    }
  }
}
