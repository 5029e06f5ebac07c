/// Text as editors, shells and other programs save it, brought to one form: UTF-8 without byte-order marks, lines that end in LF.
public enum SavedText {
  private static let mark: [UInt8] = [0xEF, 0xBB, 0xBF]

  /// Converts a file's contents from UTF-8 or UTF-16, with or without a byte-order mark, to UTF-8.
  ///
  /// All files read here begin with an ASCII character, so a zero byte in that character identifies UTF-16 without a mark (YAML
  /// 1.2, section 5.2). Other encodings cannot be told apart, so the function throws an error that names the first byte that is
  /// not valid UTF-8.
  public static func utf8(_ bytes: [UInt8]) throws(SavedTextError) -> [UInt8] {
    switch (bytes.first, bytes.dropFirst().first) {
    case (0xFE, 0xFF): return plain(try fromUTF16(bytes.dropFirst(2), isBigEndian: true))
    case (0xFF, 0xFE): return plain(try fromUTF16(bytes.dropFirst(2), isBigEndian: false))
    case (0, let second?) where second != 0: return plain(try fromUTF16(bytes[...], isBigEndian: true))
    case (let first?, 0) where first != 0: return plain(try fromUTF16(bytes[...], isBigEndian: false))
    default:
      do throws(Unicode.UTF8.ValidationError) { _ = try UTF8Span(validating: bytes.span) } catch {
        let offset = error.byteOffsets.lowerBound
        throw SavedTextError(after: bytes[..<offset], foreignByte(bytes[offset]))
      }
      return plain(bytes)
    }
  }

  private static func fromUTF16(_ bytes: ArraySlice<UInt8>, isBigEndian: Bool) throws(SavedTextError) -> [UInt8] {
    var text: [UInt8] = []
    text.reserveCapacity(bytes.count / 2)
    // The first half of a surrogate pair, while its second half is awaited. A half out of place ends the loop.
    var high: UInt32?
    var index = bytes.startIndex
    while index + 1 < bytes.endIndex {
      let first = UInt32(bytes[index])
      let second = UInt32(bytes[index + 1])
      let unit = isBigEndian ? first << 8 | second : second << 8 | first
      if let lead = high, 0xDC00..<0xE000 ~= unit {
        append(0x10000 + (lead - 0xD800) << 10 + (unit - 0xDC00), to: &text)
        high = nil
      } else if high == nil, 0xD800..<0xDC00 ~= unit {
        high = unit
      } else if high == nil, !(0xDC00..<0xE000 ~= unit) {
        append(unit, to: &text)
      } else {
        break
      }
      index += 2
    }
    guard high == nil, index == bytes.endIndex else {
      throw SavedTextError(after: text[...], "not valid UTF-16: half of a character; save the file as UTF-8")
    }
    return text
  }

  private static func append(_ value: UInt32, to text: inout [UInt8]) {
    if value < 0x80 {
      text.append(UInt8(truncatingIfNeeded: value))
    } else if let scalar = Unicode.Scalar(value), let encoded = UTF8.encode(scalar) {
      text += encoded
    }
  }

  /// Converts line endings to LF, and strips byte-order marks at the start of any line, as concatenated files have them.
  private static func plain(_ text: [UInt8]) -> [UInt8] {
    guard text.starts(with: mark) || text.contains(ASCII.carriageReturn) || text.contains(0xEF) else { return text }
    var result: [UInt8] = []
    result.reserveCapacity(text.count)
    var isLineStart = true
    var index = 0
    while index < text.count {
      let byte = text[index]
      if isLineStart, byte == mark[0], text[index...].starts(with: mark) {
        index += mark.count
        continue
      }
      index += 1
      if byte == ASCII.carriageReturn, index < text.count, text[index] == ASCII.newline { continue }
      result.append(byte == ASCII.carriageReturn ? ASCII.newline : byte)
      isLineStart = byte == ASCII.carriageReturn || byte == ASCII.newline
    }
    return result
  }

  private static func foreignByte(_ byte: UInt8) -> String {
    let code = "the byte 0x\(hexString([byte]).uppercased())"
    let letter = windows1252(byte).map { " ('\($0)' in Windows-1252)" } ?? ""
    return "\(code)\(letter) is not UTF-8: save the file as UTF-8"
  }

  /// Decodes a byte of Windows-1252, the most common single-byte encoding. It equals Latin-1 from 0xA0 upwards.
  private static func windows1252(_ byte: UInt8) -> Unicode.Scalar? {
    if byte >= 0xA0 { return Unicode.Scalar(byte) }
    let letters = Array("€ ‚ƒ„…†‡ˆ‰Š‹Œ Ž  ‘’“”•–—˜™š›œ žŸ".unicodeScalars)
    let letter = byte >= 0x80 ? letters[Int(byte) - 0x80] : " "
    return letter == " " ? nil : letter
  }
}

/// A text decoding error and its position. Line and column start at one, and columns count characters.
public struct SavedTextError: Error, Hashable, Sendable, CustomStringConvertible {
  public let line: Int
  public let column: Int
  public let reason: String

  /// - Parameter text: the UTF-8 text before the error, from which line and column are counted.
  init(after text: ArraySlice<UInt8>, _ reason: String) {
    var line = 1
    var column = 1
    var previous: UInt8 = 0
    for byte in text {
      if byte == ASCII.carriageReturn || (byte == ASCII.newline && previous != ASCII.carriageReturn) {
        line += 1
        column = 1
      } else if byte != ASCII.newline, byte & 0xC0 != 0x80 {
        column += 1
      }
      previous = byte
    }
    self.line = line
    self.column = column
    self.reason = reason
  }

  public var description: String { "\(line):\(column): \(reason)" }
}
