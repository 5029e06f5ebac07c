import Primitives
import SnapshotModel
import Telemetry

extension ReplyFormat {
  /// - Parameter body: the value of `%LOCAL_REPLY_BODY%`.
  public func render(body: [UInt8], _ values: some CommandValues) -> [UInt8] {
    if case .text(let text) = root { return fill(text, body, values) }
    return json(root, body, values) + [0x0A]
  }

  /// Values may come from the client, so in markup they are escaped. The body is the operator's own.
  private func fill(_ text: Text, _ body: [UInt8], _ values: some CommandValues) -> [UInt8] {
    let isMarkup = ["html", "xml"].contains { contentType.lowercased().contains($0) }
    let filled = text.map { format in
      format.parts.flatMap { part -> [UInt8] in
        switch part {
        case .text(let bytes): return bytes
        case .command(let command, let max):
          var value: [UInt8] = []
          values.append(command, max: max, to: &value)
          if value.isEmpty { return omitsMissing ? [] : [UInt8(ascii: "-")] }
          return isMarkup ? Self.inMarkup(value) : value
        }
      }
    }
    return Array(filled.joined(separator: body))
  }

  private func json(_ value: Value, _ body: [UInt8], _ values: some CommandValues) -> [UInt8] {
    func list(_ items: [[UInt8]], _ brackets: (Unicode.Scalar, Unicode.Scalar)) -> [UInt8] {
      [UInt8(ascii: brackets.0)] + items.joined(separator: ",".utf8) + [UInt8(ascii: brackets.1)]
    }
    switch value {
    case .constant(let text): return Array(text.utf8)
    case .list(let items): return list(items.map { json($0, body, values) }, ("[", "]"))
    case .object(let members):
      let written = members.compactMap { member -> [UInt8]? in
        let value = json(member.value, body, values)
        return omitsMissing && value == Self.null ? nil : Self.quoted(Array(member.key.utf8)) + [UInt8(ascii: ":")] + value
      }
      return list(written, ("{", "}"))
    case .text(let text):
      // One operator alone keeps its type.
      guard text.count == 1, text[0].parts.count == 1, case .command(let command, let max) = text[0].parts[0] else {
        return Self.quoted(fill(text, body, values))
      }
      var value: [UInt8] = []
      values.append(command, max: max, to: &value)
      return value.isEmpty ? Self.null : command.isNumber ? value : Self.quoted(value)
    }
  }

  private static let null = Array("null".utf8)

  static func inMarkup(_ bytes: [UInt8]) -> [UInt8] {
    bytes.flatMap { "<>&\"'".utf8.contains($0) ? Array("&#\($0);".utf8) : [$0] }
  }

  /// Invalid UTF-8 is repaired, so that the document always parses.
  static func quoted(_ bytes: [UInt8]) -> [UInt8] {
    var out: [UInt8] = [0x22]
    for byte in String(decoding: bytes, as: UTF8.self).utf8 {
      switch byte {
      case 0x22, 0x5C: out += [0x5C, byte]
      case ..<0x20: out += "\\u00\(hexString([byte]))".utf8
      default: out.append(byte)
      }
    }
    return out + [0x22]
  }
}
