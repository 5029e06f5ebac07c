import Primitives
import SnapshotModel
import Telemetry

extension ReplyFormat {
  /// - Parameters:
  ///   - body: the value of `%LOCAL_REPLY_BODY%`, which is the operator's own.
  ///   - type: the `content-type` that is sent; a route may have replaced the format's.
  public func render(body: [UInt8], sentAs type: String, _ values: some CommandValues) -> [UInt8] {
    var escaping = BodyValues.Escaping(contentType: type)
    // As in Envoy, JSON escaping applies only to a JSON object format, which escapes its values itself.
    escaping.isJSON = false
    var filler = BodyValues(escaping, room: ErrorPage.bytesMax)
    if case .text(let text) = root { return fill(text, body, values, &filler) }
    return json(root, body, values, &filler) + [ASCII.newline]
  }

  private func fill(_ text: Text, _ body: [UInt8], _ values: some CommandValues, _ filler: inout BodyValues) -> [UInt8] {
    var filled: [UInt8] = []
    for (position, format) in text.enumerated() {
      if position > 0 { filler.append(unescaped: body, to: &filled) }
      filler.append(format.parts, values, missing: omitsMissing ? [] : [UInt8(ascii: "-")], to: &filled)
    }
    return filled
  }

  private func json(_ value: Value, _ body: [UInt8], _ values: some CommandValues, _ filler: inout BodyValues) -> [UInt8] {
    func list(_ items: [[UInt8]], _ brackets: (Unicode.Scalar, Unicode.Scalar)) -> [UInt8] {
      [UInt8(ascii: brackets.0)] + items.joined(separator: ",".utf8) + [UInt8(ascii: brackets.1)]
    }
    switch value {
    case .constant(let text): return Array(text.utf8)
    case .list(let items): return list(items.map { json($0, body, values, &filler) }, ("[", "]"))
    case .object(let members):
      let written = members.compactMap { member -> [UInt8]? in
        let value = json(member.value, body, values, &filler)
        return omitsMissing && value == Self.null ? nil : Self.quoted(Array(member.key.utf8)) + [UInt8(ascii: ":")] + value
      }
      return list(written, ("{", "}"))
    case .text(let text):
      // A value that consists of a single operator keeps that operator's JSON type.
      guard text.count == 1, text[0].parts.count == 1, case .command(let command, _) = text[0].parts[0] else {
        return Self.quoted(fill(text, body, values, &filler))
      }
      var value: [UInt8] = []
      filler.append(text[0].parts, values, missing: [], to: &value)
      if value.isEmpty { return Self.null }
      return command.isNumber ? value : Self.quoted(value)
    }
  }

  private static let null = Array("null".utf8)

  private static func quoted(_ bytes: [UInt8]) -> [UInt8] {
    var out: [UInt8] = [ASCII.quote]
    var quoting = BodyValues(.json, room: .max)
    quoting.append(bytes, to: &out)
    return out + [ASCII.quote]
  }
}
