import Consensus
import Networking
import Primitives

@testable import Admin
@testable import Cluster
@testable import MeshObjects
@testable import Telemetry

/// Any text as YAML: a tree is as deep and large as it may be, and its JSON and its YAML are read back alike.
func fuzzYAML(_ bytes: [UInt8]) {
  func depth(_ node: YAMLNode) -> Int {
    switch node.value {
    case .sequence(let items): 1 + (items.map(depth).max() ?? 0)
    case .mapping(let entries): 1 + (entries.map { depth($0.value) }.max() ?? 0)
    default: 0
    }
  }
  for document in YAMLParser.parse(bytes).documents {
    promise(depth(document) <= ConfigLimits.depthMax, "a tree is as deep as it may be")
    let json = JSONText.canonical(document)
    // JSON writes a control character as six bytes, and a short number as twenty-five.
    promise(json.count <= 8 * (1 + ConfigLimits.aliasGrowthMax) * bytes.count, "aliases add as much as they may")
    guard case .mapping = document.value, let stored = YAMLParser.parse(json).documents.first else { continue }
    let shown = YAMLParser.parse(Array(stored.yaml.utf8))
    promise(shown.documents.map(JSONText.canonical) == [JSONText.canonical(stored)], "what is stored is shown as it is")
  }
}

func fuzzDuration(_ bytes: [UInt8]) {
  guard let duration = DurationForm.parse(String(decoding: bytes, as: UTF8.self)) else { return }
  promise(
    duration >= .zero && DurationForm.parse(DurationForm.text(duration)) == duration, "a duration is read back from its text")
}

/// Any text as the format of a log, in text and as a label in JSON: what a client sends never breaks a line.
func fuzzLogFormat(_ bytes: [UInt8]) {
  struct HostileTexts: AccessLogTexts {
    func append(_ field: AccessLogText, to out: inout [UInt8]) {
      if case .command(let command) = field, command.isNumber { return out += "7".utf8 }
      out += "a\"\\\n\u{0}é".utf8
    }
  }
  func line(_ format: AccessLogFormat) -> [UInt8] {
    var (writer, line) = (AccessLogWriter(format), [UInt8]())
    writer.append(
      AccessLogRecord(startMilliseconds: 1 << 41, loggedProtocol: .http11, responseCode: 200), HostileTexts(), to: &line)
    return line
  }
  let text = String(decoding: bytes, as: UTF8.self)
  if let format = try? AccessLogFormat(text: text) {
    promise(line(format).count { $0 == 0x0A } <= bytes.count { $0 == 0x0A }, "only the format ends a line")
  }
  guard
    var format = try? AccessLogFormat(labels: [
      .init(key: "a", value: .text(text)), .init(key: text, value: .list([.text(text)])),
    ]), text != "a"
  else { return }
  for omitsMissing in [false, true] {
    format.omitsMissing = omitsMissing
    let limits = JSONValue.Limits(bytes: .max, depth: 4, values: 8)
    promise((try? JSONValue(parsing: line(format), limits: limits)) != nil, "a line is JSON")
  }
}

func fuzzLabelQuery(_ bytes: [UInt8]) {
  let text = String(decoding: bytes, as: UTF8.self)
  guard let query = try? LabelQuery(parsing: text) else { return }
  promise(query.isEmpty == query.keys.isEmpty, "a query that asks something names a label")
  guard !query.keys.contains("unnamed") else { return }
  let labels = Dictionary(query.keys.map { ($0, "a") }) { first, _ in first }
  promise(
    query.matches(labels) == query.matches(labels.merging(["unnamed": "b"]) { $1 }), "only the labels that it names count")
}

/// Any bytes as a token, also behind a right checksum.
func fuzzJoinToken(_ bytes: [UInt8]) {
  _ = try? JoinTokenText(parsing: String(decoding: bytes, as: UTF8.self))
  guard let token = try? JoinTokenText(parsing: "mesh1-" + hexString(bytes + SHA256.hash(bytes).prefix(4))) else { return }
  promise((try? JoinTokenText(parsing: token.text)) == token, "a token is read back from its text")
}

/// Any bytes as a backup, and as the bits that are flipped in a whole one with a right digest.
func fuzzBackup(_ bytes: [UInt8]) {
  _ = try? Backup(bytes: bytes)
  let whole = Backup(cluster: "fuzz", node: "n1", milliseconds: 1, version: "1", state: ControlState()).bytes.dropLast(
    Digest.byteCount)
  var body = Array(whole) + bytes.dropFirst(whole.count)
  for (index, bits) in bytes.prefix(whole.count).enumerated() { body[index] ^= bits }
  guard let backup = try? Backup(bytes: body + Digest(of: body).bytes) else { return }
  promise((try? Backup(bytes: backup.bytes))?.bytes == backup.bytes, "a backup is read back as it is written")
}

/// Any text around a secret, in a log and in an object: the secret goes.
func fuzzRedaction(_ bytes: [UInt8]) {
  let (text, secret) = (String(decoding: bytes, as: UTF8.self), "zq81zq81zq81")
  guard !text.contains("zq81") else { return }
  for line in ["authorization: Bearer \(secret)", "password=\(secret)", "https://user:\(secret)@host/"] {
    promise(!Redaction.hidden("\(text)\n\(line) \(text)").contains(secret), "'\(line)' loses its secret")
  }
  for document in YAMLParser.parse(bytes).documents {
    let tree = YAMLNode.map([("before", document), ("password", .list([document, .text(secret)]))])
    promise(!Redaction.hidden(tree).yaml.contains(secret), "a value under a secret's name goes")
  }
}
