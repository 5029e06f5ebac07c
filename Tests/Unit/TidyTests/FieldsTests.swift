import FoundationEssentials
import TestSupport
import Testing

/// What `apply` says is not enforced, and what the map of fields says is kept, are the same.
@Suite struct FieldsTests {
  /// The files that decode and check the objects this holds for.
  static let files = [
    "Model/Istio/ServiceEntry+Decoding.swift", "Model/Istio/Sidecar+Decoding.swift",
    "Model/Istio/DestinationRule+Decoding.swift", "Model/Kubernetes/KubernetesService+Decoding.swift",
    "Model/Istio/VirtualService+Decoding.swift", "Model/Istio/WorkloadGroup+Decoding.swift",
    "Validation/ServiceEntryRules.swift",
  ]

  /// Sections of the map and the fields that they call kept.
  static let kept: [String: Set<String>] = [
    "VirtualService": ["statPrefix", "sourceSubnet"],
    "DestinationRule": ["zoneAwareLbSetting", "backendUtilization", "tunnel", "subjectAltNames"],
    "ServiceEntry, WorkloadEntry, WorkloadGroup": [],
    "Sidecar": ["egressProxy", "bind"],
  ]

  /// Names after the last `/ "` of each place that reports a field as not enforced.
  static func reported() throws -> Set<String> {
    var names: Set<String> = []
    for name in files {
      let path = "Sources/Libraries/Configuration/MeshObjects/\(name)"
      let file = try #require(SourceTree.files.first { $0.path == path }, "\(path) is gone")
      let text = file.lines.joined(separator: "\n").replacing("fields.note(", with: "notEnforced(")
      for call in text.split(separator: "notEnforced(", omittingEmptySubsequences: false).dropFirst() {
        let argument = call.prefix { $0 != "," }
        let quoted = argument.split(separator: "\"")
        names.insert(String(quoted.count > 1 ? quoted[1] : quoted.first ?? ""))
      }
    }
    return names
  }

  @Test func `every field that is reported as not enforced is called kept, and no other`() throws {
    #expect(try Self.reported() == Self.kept.values.reduce(into: []) { $0.formUnion($1) })
    let bytes = try #require(
      FileManager.default.contents(atPath: Repository.path("docs/reference/fields.md")))
    let sections = String(decoding: bytes, as: UTF8.self).split(separator: "\n## ")
    for (title, names) in Self.kept {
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

  @Test func `the labels and annotations of Istio are read by an IstioKey`() {
    // These folders judge documents as Istio would, and give them no effect.
    let judging = ["/Analysis/", "/Migration/", "/SidecarAssumptions.swift"]
    for file in SourceTree.files where ["MeshObjects", "MeshCompiler"].contains(file.target) && file.has("istio.io/") {
      if judging.contains(where: { file.path.contains($0) }) { continue }
      for line in file.lines where line.contains("labels[\"") || line.contains("annotations[\"") {
        #expect(!line.contains("istio.io/"), "\(file.path): add the key to IstioKey, or apply reports it as unread")
      }
    }
  }

  /// Rows that keep parts which are no fields: `%…%` that is not known, a deprecated field that Istio ignores as well.
  private static let otherKeptRows = ["VirtualService": 1, "DestinationRule": 1]
}
