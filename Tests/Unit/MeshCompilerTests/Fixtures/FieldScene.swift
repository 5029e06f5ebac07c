import FoundationEssentials
import Primitives
import TestSupport
import Testing

@testable import MeshCompiler
@testable import MeshObjects
@testable import SnapshotModel

/// Objects of Tests/Support/Fields that are compiled together, and in which single fields are changed.
struct FieldScene {
  let name: String
  let documents: [YAMLNode]

  static func text(of path: String) throws -> String {
    String(decoding: try Data(contentsOf: Repository.root.appending(path: path)), as: UTF8.self)
  }

  static func all() throws -> [FieldScene] {
    try FileManager.default.contentsOfDirectory(atPath: Repository.path("Tests/Support/Fields")).sorted()
      .filter { $0 != "surroundings.yaml" }.flatMap { try text(of: "Tests/Support/Fields/\($0)").split(separator: "# Scene: ") }
      .map { part in
        let (documents, error) = YAMLParser.parse(Array(part.drop { $0 != "\n" }.utf8))
        #expect(error == nil, "\(part.prefix(40))")
        return FieldScene(name: String(part.prefix { $0 != "\n" }), documents: documents)
      }
  }

  /// A ConfigMap's texts are written as mappings in the scenes, so that their fields can be changed.
  static func decode(_ document: YAMLNode) -> ChangeSet {
    var document = document
    for (key, value) in DocumentTree(document)["data"].entries where !value.entries.isEmpty {
      document = document.replacing([.field("data"), .field(key)], with: .text(value.node?.yaml ?? ""))
    }
    return ChangeSet([ConfigSource(name: "scene", bytes: JSONText.canonical(document))])
  }

  /// Everything that a node makes of objects.
  static func effect(of objects: [MeshObject]) throws -> (fingerprint: Int, findings: [Finding]) {
    var compiler = SnapshotCompiler(settings: try Fixture.settings())
    compiler.replace(objects: objects.enumerated().map { StoredObject($1, created: UInt64($0 + 1)) })
    compiler.replace(workloads: [
      try Fixture.workload("web", port: 8080), try Fixture.workload("web", "v2", node: "n2", port: 8080, locality: "local/b/1"),
      try Fixture.workload(nil, namespace: "istio-system", labels: ["istio": "ingressgateway"], isGateway: true),
    ])
    let (snapshot, findings) = compiler.compile(revision: 1, registryVersion: 1)
    // Canaries act through the judge of releases, which ReleaseDecisionTests shows.
    let canaries = objects.compactMap { if case .canary(let canary) = $0.spec { canary } else { nil } }
    let orders = CertificatePlan(objects.map { StoredObject($0, created: 0) })
    return (
      fingerprint(of: (snapshot, compiler.namesToResolve, compiler.gatewayVIPs, orders.issuers, orders.certificates))
        ^ canaries.hashValue,
      findings
    )
  }
}

extension YAMLNode {
  /// The scalars and empty mappings below a node.
  func leaves(below path: FieldPath = .root) -> [(path: FieldPath, node: YAMLNode)] {
    switch value {
    case .mapping(let entries) where !entries.isEmpty: entries.flatMap { $0.value.leaves(below: path / $0.key) }
    case .sequence(let items): items.enumerated().flatMap { $1.leaves(below: path[$0]) }
    default: [(path, self)]
    }
  }

  /// - Parameter new: nil removes the value.
  func replacing(_ steps: ArraySlice<FieldPath.Step>, with new: YAMLNode?) -> YAMLNode {
    func changed(_ old: YAMLNode) -> YAMLNode? { steps.count == 1 ? new : old.replacing(steps.dropFirst(), with: new) }
    switch (steps.first, value) {
    case (.field(let name)?, .mapping(let entries)):
      return .map(
        entries.compactMap { entry in (entry.key == name ? changed(entry.value) : entry.value).map { (entry.key, $0) } })
    case (.index(let index)?, .sequence(let items)):
      return .list(items.enumerated().compactMap { $0 == index ? changed($1) : $1 })
    default: return self
    }
  }

  /// Other values of the same form.
  var neighbours: [YAMLNode] {
    switch value {
    case .bool(let flag): return [YAMLNode(.bool(!flag), at: position)]
    case .int(let number): return [.number(Int(number) + 1), .number(Int(number) - 1)]
    case .string(let text):
      var bumped = Array(text.utf8)
      if let last = bumped.lastIndex(where: { (0x30...0x38).contains($0) }) { bumped[last] += 1 }
      return [String(decoding: bumped, as: UTF8.self), text + "x", "x" + text, "istio-system"].filter { $0 != text }.map(
        YAMLNode.text)
    default: return []
    }
  }
}

extension FieldPath {
  /// Without the places in lists.
  var names: [String] { steps.compactMap { if case .field(let name) = $0 { name } else { nil } } }
}
