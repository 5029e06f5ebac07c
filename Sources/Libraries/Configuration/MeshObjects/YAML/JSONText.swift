import Primitives

// Writes a tree as JSON with keys in byte order and null members left out: equal values give equal bytes.
extension JSONText {
  package static func canonical(_ node: YAMLNode) -> [UInt8] {
    var bytes: [UInt8] = []
    append(node, to: &bytes)
    return bytes
  }

  private static func append(_ node: YAMLNode, to bytes: inout [UInt8]) {
    switch node.value {
    case .null: bytes += "null".utf8
    case .bool(let flag): bytes += (flag ? "true" : "false").utf8
    case .int(let number): bytes += String(number).utf8
    case .double(let number): bytes += String(number).utf8
    case .string(let text): append(text, to: &bytes)
    case .sequence(let items):
      bytes.append(ASCII.leftBracket)
      for (index, item) in items.enumerated() {
        if index > 0 { bytes.append(ASCII.comma) }
        append(item, to: &bytes)
      }
      bytes.append(ASCII.rightBracket)
    case .mapping(let entries):
      bytes.append(ASCII.leftBrace)
      let written = entries.filter { !$0.value.isNull }
      for (index, entry) in written.sorted(by: YAMLEntry.isBefore).enumerated() {
        if index > 0 { bytes.append(ASCII.comma) }
        append(entry.key, to: &bytes)
        bytes.append(ASCII.colon)
        append(entry.value, to: &bytes)
      }
      bytes.append(ASCII.rightBrace)
    }
  }
}

extension YAMLEntry {
  static func isBefore(_ a: YAMLEntry, _ b: YAMLEntry) -> Bool { a.key.utf8.lexicographicallyPrecedes(b.key.utf8) }
}

extension YAMLNode {
  var isNull: Bool {
    if case .null = value { return true }
    return false
  }
}
