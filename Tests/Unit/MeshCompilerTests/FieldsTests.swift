import Testing

@testable import MeshObjects

/// What `apply` says is not enforced, and what the map of fields says is kept, are the same.
@Suite struct FieldsTests {
  /// Sections of the map and the fields that they call kept.
  static let kept: [String: Set<String>] = [
    "VirtualService": ["statPrefix", "sourceSubnet"],
    "DestinationRule": ["zoneAwareLbSetting", "backendUtilization", "tunnel", "subjectAltNames"],
    "ServiceEntry, WorkloadEntry, WorkloadGroup": [],
    "Sidecar": ["egressProxy", "bind"],
  ]

  /// The scenes of Tests/Support/Fields have `bind` only beside a port, where it is enforced.
  private static let bindWithoutPort = """
    {apiVersion: networking.istio.io/v1, kind: Sidecar, metadata: {name: web}, spec: {egress: [{bind: 127.0.0.3, hosts: [./*]}]}}
    """

  /// The fields that are reported as not enforced when the samples are decoded, by kind.
  private static func reported() throws -> [String: Set<String>] {
    let documents = try FieldScene.all().flatMap(\.documents) + YAMLParser.parse(Array(bindWithoutPort.utf8)).documents
    var names: [String: Set<String>] = [:]
    for decoded in documents.map(FieldScene.decode) {
      let kind = try #require(decoded.objects.first).key.kind.rawValue
      let paths = decoded.findings.filter { $0.code == Finding.Code.notEnforced }.map(\.path.names)
      names[kind, default: []].formUnion(paths.filter { $0.first == "spec" }.compactMap(\.last))
    }
    return names
  }

  @Test func `every field that is reported as not enforced is called kept, and no other`() throws {
    let reported = try Self.reported()
    #expect(reported["Service"] == [])
    let sections = try FieldScene.text(of: "docs/reference/fields.md").split(separator: "\n## ")
    for (title, names) in Self.kept {
      #expect(Set(title.split(separator: ", ").flatMap { reported[String($0), default: []] }) == names, "\(title)")
      let section = try #require(sections.first { $0.hasPrefix("\(title)\n") }, "no section \(title)")
      let rows = section.split(separator: "\n").filter { $0.hasPrefix("|") }
      let keptRows = rows.filter { $0.split(separator: "|").dropFirst().first?.contains("not enforced") == true }
      for name in names {
        #expect(
          keptRows.contains { $0.contains("\(name)`") || $0.contains("`\(name)") }, "\(title) does not say that \(name) is kept"
        )
      }
      #expect(keptRows.count <= names.count + Self.otherKeptRows[title, default: 0], "\(title): \(keptRows)")
    }
  }

  /// Rows that keep parts which are no fields: `%…%` that is not known, a deprecated field that Istio ignores as well.
  private static let otherKeptRows = ["VirtualService": 1, "DestinationRule": 1]
}
