import Primitives

extension JSONValue {
  /// The encoding for `decode` in `LuaStreamInfoAPI`: a type letter, a byte or item count, a colon, then the content.
  var luaEncoded: [UInt8] {
    var bytes: [UInt8] = []
    encodeForLua(to: &bytes)
    return bytes
  }

  private func encodeForLua(to bytes: inout [UInt8]) {
    switch self {
    case .null: bytes += "z0:".utf8
    case .bool(let flag): bytes += "b\(flag ? 1 : 0):".utf8
    case .number(let text): bytes += "n\(text.utf8.count):\(text)".utf8
    case .string(let text): bytes += "s\(text.utf8.count):\(text)".utf8
    case .array(let items):
      bytes += "l\(items.count):".utf8
      for item in items { item.encodeForLua(to: &bytes) }
    case .object(let members):
      bytes += "m\(members.count):".utf8
      for (name, member) in members {
        JSONValue.string(name).encodeForLua(to: &bytes)
        member.encodeForLua(to: &bytes)
      }
    }
  }
}

extension DynamicMetadata.Value {
  /// The script parses JSON itself, in time slices. Parsing a large value in the host would block the worker.
  var luaEncoded: [UInt8] {
    if case .bytes = self { "s\(text.count):".utf8 + text } else { "j\(text.count):".utf8 + text }
  }
}

extension [String: [UInt8]] {
  /// A table of values that are encoded already.
  var luaEncoded: [UInt8] {
    reduce(into: [UInt8]("m\(count):".utf8)) { $0 += JSONValue.string($1.key).luaEncoded + $1.value }
  }
}
