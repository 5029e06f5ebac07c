extension JSONValue {
  /// As compact text, with the members of objects in the order of their names: equal values have equal texts.
  public var text: [UInt8] {
    var bytes: [UInt8] = []
    append(to: &bytes)
    return bytes
  }

  private func append(to bytes: inout [UInt8]) {
    switch self {
    case .null: bytes += "null".utf8
    case .bool(let flag): bytes += (flag ? "true" : "false").utf8
    case .number(let written): bytes += written.utf8
    case .string(let text): JSONText.append(text, to: &bytes)
    case .array(let items):
      bytes.append(ASCII.leftBracket)
      for (index, item) in items.enumerated() {
        if index > 0 { bytes.append(ASCII.comma) }
        item.append(to: &bytes)
      }
      bytes.append(ASCII.rightBracket)
    case .object(let members):
      bytes.append(ASCII.leftBrace)
      for (index, member) in members.sorted(by: { $0.key < $1.key }).enumerated() {
        if index > 0 { bytes.append(ASCII.comma) }
        JSONText.append(member.key, to: &bytes)
        bytes.append(ASCII.colon)
        member.value.append(to: &bytes)
      }
      bytes.append(ASCII.rightBrace)
    }
  }
}
