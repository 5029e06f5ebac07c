import AdminProtocol
import FoundationEssentials
import MeshObjects
import Primitives

public enum OutputFormat: String, Sendable, CaseIterable {
  case table, json, yaml

  static let names: [String] = allCases.map(\.rawValue)
}

/// Prints one value as a table, as JSON or as YAML.
public func show<Value: Encodable>(_ value: Value, as format: OutputFormat, table: (Value) -> [String]) throws {
  switch format {
  case .table:
    // One write, so that a reader such as `head` cannot leave between two lines and make the command fail.
    if case let lines = table(value), !lines.isEmpty { Terminal.line(lines.joined(separator: "\n")) }
  case .json: Terminal.line(try json(value))
  case .yaml: Terminal.write(try yaml(value))
  }
}

/// Prints the message with which a node has confirmed a change.
func show(_ reply: AdminAPI.Reply, as format: OutputFormat) throws {
  try show(reply, as: format) { [$0["message"] ?? "done"] }
}

func json(_ value: some Encodable, layout: JSONEncoder.OutputFormatting = .prettyPrinted) throws -> String {
  let encoder = JSONEncoder()
  encoder.outputFormatting = [layout, .sortedKeys, .withoutEscapingSlashes]
  return harmless(json: String(decoding: try encoder.encode(value), as: UTF8.self))
}

/// Returns equivalent JSON with terminal control characters escaped.
func harmless(json: String) -> String {
  func isHidden(_ scalar: Unicode.Scalar) -> Bool { scalar.value >= 0x7F && scalar.steersTerminals }
  guard json.unicodeScalars.contains(where: isHidden) else { return json }
  // In JSON, non-ASCII characters occur only inside strings, so escaping them is safe.
  return json.unicodeScalars.map { scalar in
    guard isHidden(scalar) else { return String(scalar) }
    return "\\u" + hexString([UInt8(truncatingIfNeeded: scalar.value >> 8), UInt8(truncatingIfNeeded: scalar.value)])
  }.joined()
}

/// The value as YAML: its JSON, laid out by the same emitter that writes configuration objects.
func yaml(_ value: some Encodable) throws -> String {
  let (documents, error) = YAMLParser.parse(Array(try json(value).utf8))
  guard let document = documents.first, error == nil else { throw CommandFailure("the answer cannot be written as YAML") }
  return document.yaml
}

/// Ends a command with the node's reply.
func report(_ reply: AdminAPI.Reply, _ arguments: Arguments) throws -> ExitStatus {
  try show(reply, as: arguments.format)
  return .done
}

/// Ends a command by printing these lines. JSON and YAML output have them as a single message.
func report(_ lines: [String], _ arguments: Arguments) throws -> ExitStatus {
  try show(["message": lines.joined(separator: "\n")], as: arguments.format) { _ in lines }
  return .done
}
