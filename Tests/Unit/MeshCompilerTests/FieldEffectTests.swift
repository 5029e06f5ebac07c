import Testing

@testable import MeshObjects

/// Holds docs/reference/fields.md to its word. Each field of the objects in Tests/Support/Fields is removed or changed: that changes the snapshot,
/// or the field has a finding and the page calls it kept, or the page lists it among those that need no effect.
@Suite struct FieldEffectTests {
  private struct Field: Hashable {
    let kind: String
    let names: [String]
    var text: String { "\(kind) \(names.joined(separator: "."))" }
  }

  private enum Outcome: Comparable {
    case silent
    /// No other value is accepted where it stands.
    case fixed
    case reported
    case effective
  }

  private struct Row {
    let section: String
    let cells: [String]

    /// What stands between backticks.
    static func quoted(_ cell: String) -> [Substring] {
      cell.split(separator: "`", omittingEmptySubsequences: false).enumerated().filter { $0.offset % 2 == 1 }.map(\.element)
    }
    static func names(_ cell: String) -> Set<String> {
      Set(quoted(cell).flatMap { $0.split { !$0.isLetter && !$0.isNumber && $0 != "_" } }.map(String.init))
    }
    /// Of the first column, without values, types of filters and keys of conditions.
    var fields: Set<String> {
      let paths = Self.quoted(cells[0].replacing("(s)", with: "")).filter { text in
        !text.contains { "/-@…".contains($0) } && !FieldEffectTests.otherWords.contains(where: text.hasPrefix)
      }
      return Self.names(paths.map { "`\($0)`" }.joined()).filter { $0.first?.isLowercase == true }
    }
    var callsKept: Bool { cells[1].contains("not enforced") }
  }

  /// The kinds of each section of the page. WorkloadGroups act through `run --group`, which WorkloadProbeTests shows.
  private static let sections: [String: [String]] = [
    "VirtualService": ["VirtualService"], "DestinationRule": ["DestinationRule"], "Gateway": ["Gateway"],
    "ServiceEntry, WorkloadEntry, WorkloadGroup": ["ServiceEntry", "WorkloadEntry"], "Sidecar": ["Sidecar"],
    "ProxyConfig and EnvoyFilter": ["ProxyConfig", "EnvoyFilter", "ConfigMap"], "MeshConfig": ["MeshConfig"],
    "Gateway API": ObjectKind.allCases.filter { $0.group == GatewayAPI.group }.map(\.rawValue),
    "MetalLB": ["IPAddressPool", "L2Advertisement"],
    "BackendTrafficPolicy": ["BackendTrafficPolicy"],
    "Certificates": ["Issuer", "ClusterIssuer", "Certificate"],
    "Kubernetes": ["Service", "Endpoints", "EndpointSlice", "Ingress", "IngressClass"],
    "Security": ["AuthorizationPolicy", "PeerAuthentication", "RequestAuthentication"], "Telemetry": ["Telemetry"],
    "Canary": ["Canary"],
    "Extensions": ["WasmPlugin", "TrafficExtension"],
    "SecurityPolicy": ["SecurityPolicy"],
  ]
  private static let exemptions = "Fields without an effect of their own"
  /// Beginnings of what the first column quotes and no scene has as a field.
  private static let otherWords: Set<String> = [
    "envoy.", "connection.", "source.", "remote.", "ca.crt", "status", "template", "probe",
  ]

  @Test func `every field changes the snapshot, or is reported and called kept, or is listed as needing no effect`() throws {
    let outcomes = try Self.outcomes()
    let rows = try Self.rows()
    let exempt = rows.filter { $0.section == Self.exemptions }.flatMap { row in
      row.cells[0].split(separator: ", ").flatMap { kind in Row.quoted(row.cells[1]).map { "\(kind) \($0)" } }
    }
    func isCovered(_ field: Field, by exemption: String) -> Bool { "\(field.text).".hasPrefix("\(exemption).") }
    for (field, outcome) in outcomes.sorted(by: { $0.key.text < $1.key.text }) {
      if outcome == .silent, !exempt.contains(where: { isCovered(field, by: $0) }) {
        Issue.record("\(field.text) changes nothing, and no finding says so")
      }
      guard outcome == .reported else { continue }
      let kept = rows.filter { $0.callsKept && Self.sections[$0.section]?.contains(field.kind) == true }
      let isCalledKept = kept.contains { row in
        row.cells[0].hasPrefix(field.kind) && !row.cells[0].contains("`")
          || !Row.names(row.cells[0] + row.cells[1]).isDisjoint(with: field.names + [field.kind])
      }
      #expect(isCalledKept, "\(field.text) is reported, and docs/reference/fields.md does not say 'not enforced'")
    }
    for exemption in exempt where !outcomes.contains(where: { isCovered($0.key, by: exemption) && $0.value == .silent }) {
      Issue.record("docs/reference/fields.md lists \(exemption) as without an effect, and the scenes do not show that")
    }
    for row in rows where !row.cells[1].prefix(8).contains("refused") {
      guard let kinds = Self.sections[row.section] else { continue }
      for name in row.fields.sorted() {
        let own = outcomes.filter { kinds.contains($0.key.kind) && $0.key.names.contains(name) }
        let isKept = row.callsKept || own.keys.contains { field in exempt.contains { isCovered(field, by: $0) } }
        if own.isEmpty {
          Issue.record("\(row.section): no scene of Tests/Support/Fields has \(name)")
        } else if !isKept, !own.values.contains(.effective), own.values.contains(where: { $0 != .fixed }) {
          Issue.record("\(row.section): \(name) is called honoured, and changes nothing")
        }
      }
    }
  }

  private static func rows() throws -> [Row] {
    try FieldScene.text(of: "docs/reference/fields.md").split(separator: "\n## ").flatMap { section in
      let lines = section.split(separator: "\n")
      return lines.filter { $0.hasPrefix("| ") }.dropFirst().map { line in
        Row(section: String(lines[0]), cells: line.dropFirst(2).split(separator: " | ").map(String.init) + [""])
      }
    }
  }

  /// The most that each field does in any scene.
  private static func outcomes() throws -> [Field: Outcome] {
    let surroundings = Fixture.changeSet(try FieldScene.text(of: "Tests/Support/Fields/surroundings.yaml")).objects
    var outcomes: [Field: Outcome] = [:]
    for scene in try FieldScene.all() {
      let decoded = scene.documents.map(FieldScene.decode)
      let errors = decoded.flatMap(\.findings).filter { $0.severity == .error }
      #expect(errors.isEmpty, "\(scene.name)")
      guard errors.isEmpty else { continue }
      let objects = decoded.flatMap(\.objects)
      let before = try FieldScene.effect(of: surroundings + objects)
      try #require(try FieldScene.effect(of: surroundings + objects).fingerprint == before.fingerprint, "\(scene.name)")
      for (index, document) in scene.documents.enumerated() {
        let key = objects[index].key
        let findings = (decoded[index].findings + before.findings).filter { $0.object == key.description }
        for (path, node) in document.leaves() where !["apiVersion", "kind", "metadata"].contains(path.names[0]) {
          let field =
            key == MeshConfiguration.key
            ? Field(kind: "MeshConfig", names: Array(path.names.dropFirst(2)))
            : Field(kind: key.kind.rawValue, names: path.names.filter { $0 != "spec" })
          if outcomes[field] == .effective { continue }
          var outcome = try self.outcome(changing: node, at: path, in: document) { object in
            var changed = objects
            changed[index] = object
            return try FieldScene.effect(of: surroundings + changed).fingerprint != before.fingerprint
          }
          if findings.contains(where: { isAbout(path, $0) }) { outcome = max(outcome, .reported) }
          outcomes[field] = max(outcome, outcomes[field] ?? .silent)
        }
      }
    }
    return outcomes
  }

  private static func outcome(
    changing node: YAMLNode, at path: FieldPath, in document: YAMLNode, hasEffect: (MeshObject) throws -> Bool
  ) throws -> Outcome {
    var outcome = Outcome.fixed
    var candidates: [YAMLNode?] = [nil] + node.neighbours
    var knowsNames = false
    while !candidates.isEmpty {
      let changeSet = FieldScene.decode(document.replacing(path.steps[...], with: candidates.removeFirst()))
      if let object = changeSet.objects.first, !changeSet.hasErrors {
        if try hasEffect(object) { return .effective }
        outcome = .silent
      } else if !knowsNames,
        let list = changeSet.findings.lazy.map({ $0.reason.split(separator: "is not one of ") }).first(where: { $0.count == 2 })
      {
        // The refusal lists the values that there are.
        knowsNames = true
        candidates = list[1].split(separator: ", ").map(String.init).filter { $0 != DocumentTree(node).text }.map(YAMLNode.text)
      }
    }
    return outcome
  }

  private static func isAbout(_ path: FieldPath, _ finding: Finding) -> Bool {
    [Finding.Code.notEnforced, Finding.Code.deprecated].contains(finding.code)
      && (finding.path == .root / "kind" || path.steps.starts(with: finding.path.steps))
  }
}
