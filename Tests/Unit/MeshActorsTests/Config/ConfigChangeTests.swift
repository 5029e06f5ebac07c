import Consensus
import FoundationEssentials
import MeshObjects
import Testing

@testable import MeshActors

/// Nodes of neighbouring versions read each other's changes.
struct ConfigChangeTests {
  /// What crosses between nodes.
  private struct Wire: Codable, Equatable {
    var sources: [ConfigSource] = []
    var deletes: [ConfigChange.ObjectName] = []
    var deletesSources = false
    var dryRun = false
    var isStrict: Bool?
    var ignoresMissing: Bool?
    var rollbackTo: UInt64?
    var namespace = "shop"
    var isNamespaceFixed: Bool?
    var author = "n1"
    var requestHigh: UInt64 = 7
    var requestLow: UInt64 = 8
  }

  private static let file = ConfigSource(name: "a.yaml", text: "kind: Service")
  private static let name = ConfigChange.ObjectName(kind: "vs", namespace: "shop", name: "a")

  private static let forms: [(ConfigChange.Operation, Wire)] = [
    (.apply([file], isStrict: true), Wire(sources: [file], isStrict: true, ignoresMissing: false)),
    (.delete([name], heldBy: [], ignoresMissing: true), Wire(deletes: [name], isStrict: false, ignoresMissing: true)),
    (
      .delete([], heldBy: [file], ignoresMissing: false),
      Wire(sources: [file], deletesSources: true, isStrict: false, ignoresMissing: false)
    ),
    (.rollBack(to: 9), Wire(isStrict: false, ignoresMissing: false, rollbackTo: 9)),
  ]

  @Test func `every operation has the form that it always had between nodes`() throws {
    for (operation, wire) in Self.forms {
      let change = ConfigChange(operation, namespace: "shop", author: "n1", id: TransactionID(high: 7, low: 8))
      var wire = wire
      wire.isNamespaceFixed = false
      #expect(try Wire.read(from: change) == wire)
      let read = try ConfigChange.read(from: wire)
      #expect(read.operation == operation && read.namespace == "shop" && !read.isNamespaceFixed && !read.isDryRun)
      #expect(read.id == change.id && read.author == "n1")
    }
  }

  /// A reply as it crosses between nodes.
  private struct WireReply: Codable, Equatable {
    struct Source: Codable, Equatable {
      var name: String
      var text: String
    }
    struct Finding: Codable, Equatable {
      var severity: String
      var code: String
      var source: String
      var line: Int
      var column: Int
      var object: String
      var path: String
      var reason: String
      var hint: String?
    }
    var isAccepted: Bool
    var revision: UInt64
    var changes: [ObjectChange]
    var findings: [Finding]
  }

  @Test func `a reply and a source have the form that they always had between nodes`() throws {
    let findings = [FieldPath.spec / "hosts", .root].map { path in
      Finding(
        severity: .warning, code: "IST0101", source: "a.yaml", position: SourcePosition(line: 3, column: 5),
        object: "VirtualService shop/a", path: path, reason: "r", hint: path.isEmpty ? nil : "h", hosts: ["a.shop"])
    }
    let reply = ConfigReply(isAccepted: true, revision: 4, changes: [], findings: findings)
    let wire = try WireReply.read(from: reply)
    #expect(wire.findings.map(\.path) == ["spec.hosts", ""] && wire.findings.map(\.hint) == ["h", nil])
    #expect(wire.findings.allSatisfy { $0.severity == "warning" && $0.line == 3 && $0.column == 5 && $0.source == "a.yaml" })
    #expect(try ConfigReply.read(from: wire).findings.map(\.description) == findings.map(\.description))
    #expect(try WireReply.Source.read(from: Self.file) == WireReply.Source(name: "a.yaml", text: "kind: Service"))
  }
}

extension Decodable {
  fileprivate static func read(from value: some Encodable) throws -> Self {
    try JSONDecoder().decode(Self.self, from: JSONEncoder().encode(value))
  }
}
