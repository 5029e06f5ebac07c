import Primitives

/// Parses JSON input with a JSON parser, as kubectl does. libyaml rejects surrogate pairs such as `\ud83d\ude00`, and some
/// characters that JSON allows unescaped.
enum JSONSource {
  /// Whether the input starts like JSON. It may still be a YAML flow collection.
  static func isLikely(_ text: [UInt8]) -> Bool {
    let first = text.first { $0 != ASCII.space && $0 != ASCII.newline && $0 != ASCII.tab }
    return first == ASCII.leftBrace || first == ASCII.leftBracket
  }

  /// The values of a source, one after another; nil when it is not JSON throughout, or goes beyond a limit.
  static func documents(_ text: [UInt8]) -> [YAMLNode]? {
    var reader = JSONReader(text, depthMax: ConfigLimits.depthMax)
    var place = Place()
    var builder = YAMLTreeBuilder()
    do {
      repeat {
        while let event = try reader.next() {
          place.advance(to: reader.offset, in: text)
          try builder.handle(try node(event), at: place.position)
        }
        try builder.handle(.documentEnd, at: place.position)
      } while reader.beginAnother()
    } catch { return nil }
    return builder.documents
  }

  /// Reads the next value as a tree without source positions.
  static func value(_ reader: inout JSONReader) throws -> YAMLNode? {
    var builder = YAMLTreeBuilder()
    let start = SourcePosition(line: 1, column: 1)
    var depth = 0
    repeat {
      guard let event = try reader.next() else { return nil }
      if event == .beginObject || event == .beginArray { depth += 1 }
      if event == .end { depth -= 1 }
      try builder.handle(try node(event), at: start)
    } while depth > 0
    try builder.handle(.documentEnd, at: start)
    return builder.documents.first
  }

  private struct TooLong: Error {}

  private static func node(_ event: JSONReader.Event) throws -> YAMLEvent {
    switch event {
    case .null: return .scalar("null", tag: nil, plain: true, anchor: nil)
    case .bool(let flag): return .scalar(flag ? "true" : "false", tag: nil, plain: true, anchor: nil)
    case .number(let text): return .scalar(text, tag: nil, plain: true, anchor: nil)
    case .string(let text), .name(let text):
      guard text.utf8.count <= ConfigLimits.scalarBytesMax else { throw TooLong() }
      return .scalar(text, tag: nil, plain: false, anchor: nil)
    case .beginObject: return .open(isMapping: true, anchor: nil)
    case .beginArray: return .open(isMapping: false, anchor: nil)
    case .end: return .close
    }
  }

  /// Tracks the line and column of an offset that only moves forward.
  private struct Place {
    private var offset = 0
    private var line = 1
    private var column = 1
    var position: SourcePosition { SourcePosition(line: line, column: column) }

    mutating func advance(to target: Int, in text: [UInt8]) {
      while offset < target {
        if text[offset] == ASCII.newline {
          line += 1
          column = 1
        } else if text[offset] & 0xC0 != 0x80 {
          column += 1
        }
        offset += 1
      }
    }
  }
}
