import Testing

@testable import MeshObjects

/// Small builders for configuration.
enum Fixture {
  static func changeSet(_ text: String) -> ChangeSet { ChangeSet([ConfigSource(name: "test.yaml", bytes: Array(text.utf8))]) }

  /// An object of `kind` whose spec is the given block, which keeps its own indentation.
  static func object(_ kind: String, _ name: String, namespace: String = "default", spec: String) -> String {
    let group = kind == "Service" ? "v1" : "networking.istio.io/v1"
    let body = spec.split(separator: "\n", omittingEmptySubsequences: false).map { "  \($0)" }.joined(separator: "\n")
    return "apiVersion: \(group)\nkind: \(kind)\nmetadata:\n  name: \(name)\n  namespace: \(namespace)\nspec:\n\(body)\n---\n"
  }

  /// Objects in the order written, each one revision younger than the one before.
  static func stored(_ text: String) -> [StoredObject] {
    changeSet(text).objects.enumerated().map { StoredObject($0.element, created: UInt64($0.offset + 1)) }
  }
}
