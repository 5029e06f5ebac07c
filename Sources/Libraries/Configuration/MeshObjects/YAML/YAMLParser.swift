import CYAML
import Primitives

/// Parses a stream of YAML or JSON documents into trees, with bounds on bytes, depth, nodes and alias expansion.
///
/// YAML's trees are built from libyaml's events; libyaml's pointers do not leave this file.
public enum YAMLParser {
  /// The documents of `bytes` up to the first error, and that error. Empty documents are left out.
  public static func parse(_ bytes: [UInt8]) -> (documents: [YAMLNode], error: YAMLError?) {
    let start = SourcePosition(line: 1, column: 1)
    guard bytes.count <= ConfigLimits.sourceBytesMax else {
      let reason = "the source has \(bytes.count) bytes; at most \(ConfigLimits.sourceBytesMax) are accepted: split it"
      return ([], YAMLError(at: start, reason))
    }
    var text: [UInt8]
    do { text = try SavedText.utf8(bytes) } catch {
      return ([], YAMLError(at: SourcePosition(line: error.line, column: error.column), error.reason))
    }
    if JSONSource.isLikely(text), let documents = JSONSource.documents(text) { return (documents, nil) }
    var result = build(text)
    for _ in 0..<FlowAddress.repairsMax {
      guard let error = result.error, FlowAddress.quote(in: &text, line: error.position.line) else { break }
      result = build(text)
    }
    return result
  }

  private static func build(_ bytes: [UInt8]) -> (documents: [YAMLNode], error: YAMLError?) {
    var builder = YAMLTreeBuilder(sourceBytes: bytes.count)
    do throws(YAMLError) {
      try EventSource.forEach(in: bytes) { (event, position) throws(YAMLError) in try builder.handle(event, at: position) }
    } catch {
      return (builder.documents, error)
    }
    return (builder.documents, nil)
  }
}

/// Drives libyaml over a buffer.
private enum EventSource {
  static func forEach(
    in bytes: [UInt8], _ body: (YAMLEvent, SourcePosition) throws(YAMLError) -> Void
  ) throws(YAMLError) {
    var parser = yaml_parser_t()
    guard yaml_parser_initialize(&parser) == 1 else {
      throw YAMLError(at: SourcePosition(line: 1, column: 1), "no memory for a YAML parser")
    }
    defer { yaml_parser_delete(&parser) }
    yaml_parser_set_encoding(&parser, YAML_UTF8_ENCODING)
    // libyaml keeps the pointer between calls, so the whole walk happens while the buffer is pinned.
    let result = bytes.withUnsafeBufferPointer { buffer -> Result<Void, YAMLError> in
      var nothing: UInt8 = 0
      return withUnsafePointer(to: &nothing) { empty in
        yaml_parser_set_input_string(&parser, buffer.baseAddress ?? empty, buffer.count)
        do throws(YAMLError) {
          while try step(&parser, bytes, body) {}
          return .success(())
        } catch {
          return .failure(error)
        }
      }
    }
    try result.get()
  }

  private static func step(
    _ parser: inout yaml_parser_t, _ source: [UInt8], _ body: (YAMLEvent, SourcePosition) throws(YAMLError) -> Void
  ) throws(YAMLError) -> Bool {
    var event = yaml_event_t()
    guard yaml_parser_parse(&parser, &event) == 1 else { throw syntaxError(parser, source) }
    defer { yaml_event_delete(&event) }
    let position = SourcePosition(event.start_mark)
    switch event.type {
    case YAML_STREAM_END_EVENT, YAML_NO_EVENT:
      return false
    case YAML_DOCUMENT_END_EVENT:
      try body(.documentEnd, position)
    case YAML_ALIAS_EVENT:
      try body(.alias(text(event.data.alias.anchor) ?? ""), position)
    case YAML_SCALAR_EVENT:
      let scalar = event.data.scalar
      let bytes = UnsafeBufferPointer(start: scalar.value, count: scalar.length)
      guard bytes.count <= ConfigLimits.scalarBytesMax else {
        throw YAMLError(at: position, "a value of \(bytes.count) bytes; at most \(ConfigLimits.scalarBytesMax) are accepted")
      }
      let value = String(decoding: bytes, as: UTF8.self)
      let plain = scalar.style == YAML_PLAIN_SCALAR_STYLE
      try body(.scalar(value, tag: text(scalar.tag), plain: plain, anchor: text(scalar.anchor)), position)
    case YAML_SEQUENCE_START_EVENT:
      try body(.open(isMapping: false, anchor: text(event.data.sequence_start.anchor)), position)
    case YAML_MAPPING_START_EVENT:
      try body(.open(isMapping: true, anchor: text(event.data.mapping_start.anchor)), position)
    case YAML_SEQUENCE_END_EVENT, YAML_MAPPING_END_EVENT:
      try body(.close, position)
    default:
      try body(.other, position)
    }
    return true
  }

  private static func text(_ pointer: UnsafeMutablePointer<yaml_char_t>?) -> String? {
    pointer.map { String(cString: $0) }
  }

  private static func syntaxError(_ parser: yaml_parser_t, _ source: [UInt8]) -> YAMLError {
    if parser.error == YAML_READER_ERROR, parser.problem_value >= 0, parser.problem_offset <= source.count {
      return SyntaxAdvice.forbidden(parser.problem_value, after: source[..<parser.problem_offset])
    }
    let problem = parser.problem.map { String(cString: $0) } ?? "not valid YAML"
    let context = parser.context.map { " " + String(cString: $0) } ?? ""
    let error = YAMLError(at: SourcePosition(parser.problem_mark), problem + context)
    return SyntaxAdvice.explain(
      error, since: parser.context == nil ? error.position.line : SourcePosition(parser.context_mark).line, in: source)
  }
}

extension SourcePosition {
  fileprivate init(_ mark: yaml_mark_t) {
    self.init(line: Int(clamping: mark.line) + 1, column: Int(clamping: mark.column) + 1)
  }
}
