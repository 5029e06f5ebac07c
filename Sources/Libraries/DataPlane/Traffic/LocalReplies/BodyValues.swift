import Primitives
import Telemetry

/// Puts the values of operators into the body of a response. They may come from the client, so they are escaped and limited.
struct BodyValues {
  struct Escaping {
    static let json = Escaping(contentType: "application/json")

    let isMarkup: Bool
    var isJSON: Bool

    /// - Parameter contentType: all values of that header, as it is sent.
    init(contentType: String) {
      let type: String = contentType.lowercased()
      let last: Substring = type.split(separator: ",").last?.prefix { $0 != ";" } ?? ""
      // Without a valid content type, browsers sniff the body (WHATWG, MIME Sniffing 7).
      let parts: [Substring] = last.drop { $0 == " " }.split(separator: "/", omittingEmptySubsequences: false)
      let isReadable: Bool = parts.count == 2 && parts.allSatisfy { Self.isToken($0) } && parts[0].last != " "
      isMarkup = !isReadable || ["html", "xml", "xsl", "multipart/", "unknown", "*"].contains { type.contains($0) }
      isJSON = type.contains("json")
    }

    private static func isToken(_ text: Substring) -> Bool {
      let bare: Substring = text.prefix { $0 != " " }
      return !bare.isEmpty && text[bare.endIndex...].allSatisfy { $0 == " " }
        && bare.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "+-._".contains($0)) }
    }
  }

  private let escaping: Escaping
  private var room: Int

  /// - Parameter room: the most bytes of all values together. The first value that does not fit is truncated, and later ones are left out.
  init(_ escaping: Escaping, room: Int) {
    self.escaping = escaping
    self.room = room
  }

  /// - Parameter missing: stands for an operator without a value.
  mutating func append(_ parts: [CommandFormat.Part], _ values: some CommandValues, missing: [UInt8], to text: inout [UInt8]) {
    for part in parts {
      switch part {
      case .text(let bytes): text += bytes
      case .command(let command, let max):
        guard room > 0 else { continue }
        var value: [UInt8] = []
        values.append(command, max: max, to: &value)
        append(value.isEmpty ? missing : value, to: &text)
      }
    }
  }

  /// Appends trusted text, which does not come from the client, without escaping.
  mutating func append(unescaped bytes: [UInt8], to text: inout [UInt8]) {
    text += bytes.prefix(max(0, room))
    room -= bytes.count
  }

  mutating func append(_ value: [UInt8], to text: inout [UInt8]) {
    // Invalid UTF-8 is repaired, so that the document always parses.
    let bytes: [UInt8] = escaping.isJSON ? Array(String(decoding: value, as: UTF8.self).utf8) : value
    for byte in bytes {
      // Never truncate in the middle of an escape sequence or a UTF-8 character.
      let isContinuation: Bool = byte & 0xC0 == 0x80
      guard room >= (isContinuation ? 1 : Self.escapeBytesMax) else {
        room = 0
        return
      }
      let before: Int = text.count
      append(byte, to: &text)
      room -= text.count - before
    }
  }

  /// The length of the longest escape sequence, such as `\u001f`.
  private static let escapeBytesMax: Int = 6

  private func append(_ byte: UInt8, to text: inout [UInt8]) {
    switch byte {
    case ASCII.quote where escaping.isMarkup: text += "&#34;".utf8
    case ASCII.ampersand where escaping.isMarkup: text += "&#38;".utf8
    case ASCII.apostrophe where escaping.isMarkup: text += "&#39;".utf8
    case ASCII.lessThan where escaping.isMarkup: text += "&#60;".utf8
    case ASCII.greaterThan where escaping.isMarkup: text += "&#62;".utf8
    case ASCII.quote where escaping.isJSON, ASCII.backslash where escaping.isJSON:
      text.append(ASCII.backslash)
      text.append(byte)
    case ..<ASCII.space where escaping.isJSON: text += "\\u00\(hexString([byte]))".utf8
    default: text.append(byte)
    }
  }
}
