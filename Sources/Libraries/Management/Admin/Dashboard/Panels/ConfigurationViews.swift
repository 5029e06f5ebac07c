import Consensus
import MeshObjects

/// The data of the page's configuration view. Times are milliseconds since 1970, nil where unknown.
struct ConfigurationView: Encodable {
  let revision: UInt64
  let objects: [ObjectSummary]
  /// Newest first.
  let history: [RevisionSummary]
}

struct ObjectSummary: Encodable {
  let id: String
  let findings: [ShownFinding]
}

struct ShownFinding: Encodable {
  /// The severity: 1 if something does not work as intended, 2 if requests fail.
  let level: Int
  let code: String
  let message: String
  let line: Int

  init(_ finding: Finding) {
    level = finding.severity == .error ? 2 : 1
    code = finding.code
    message = finding.reason + (finding.hint.map { "; \($0)" } ?? "")
    line = finding.line
  }
}

struct ObjectAction: Encodable {
  let id: String
  let action: String
}

struct RevisionSummary: Encodable {
  let revision: UInt64
  let before: UInt64
  let time: UInt64?
  let author: String
  /// The first few of the revision's `count` changes.
  let changes: [ObjectAction]
  let count: Int
}

struct RevisionStamp: Encodable {
  let revision: UInt64
  let time: UInt64?
  let author: String
}

struct ObjectView: Encodable {
  let id: String
  let lines: [String]
  let findings: [ShownFinding]
  let history: [RevisionStamp]
}

struct RevisionView: Encodable {
  let revision: UInt64
  let before: UInt64
  let time: UInt64?
  let author: String
  let diffs: [ShownDifference]
  /// The number of objects omitted.
  let more: Int
}

/// One object's difference: each line with `+`, `-` or a blank before it.
struct ShownDifference: Encodable {
  let id: String
  let action: String
  let lines: [[String]]

  init(id: String, action: String, lines: [String]) {
    self.id = id
    self.action = action
    self.lines = lines.map { [String($0.prefix(1)), String($0.dropFirst())] }
  }

  init(_ change: ObjectChange) {
    self.init(
      id: Self.id(kind: change.kind, namespace: change.namespace, name: change.name), action: change.action,
      lines: (change.detail ?? "").split(separator: "\n", omittingEmptySubsequences: false).map(String.init))
  }

  static func id(of key: RecordKey) -> String { id(kind: key.kind, namespace: key.namespace, name: key.name) }

  /// `VirtualService default/reviews`, as findings name objects.
  static func id(kind: String, namespace: String, name: String) -> String {
    namespace.isEmpty ? "\(kind) \(name)" : "\(kind) \(namespace)/\(name)"
  }
}
