import FoundationEssentials
import MeshObjects
import Networking
import TestSupport
import Testing

/// Istio's own cases for `analyze`: each runs one analyzer over files and names the codes and objects it must report.
@Suite(.enabled(if: LongTests.areWanted, "\(LongTests.hint)")) struct AnalysisTests {
  private struct Case: Decodable {
    struct Message: Decodable {
      let code: String
      let level: String
      let resource: String
      var line: String { "\(level) \(code) \(resource)" }
    }
    let name: String
    let analyzer: String
    let inputs: [String]
    let meshConfig: String?
    let meshNetworks: String?
    let expected: [Message]
  }

  private static let folder: String? = Repository.conformanceData("istio/analysis", having: "cases.json")

  @Test(.enabled(if: folder != nil, "no conformance data: set MESH_CONFORMANCE to its folder"))
  func `each case gives exactly the expected codes, levels and objects`() throws {
    let folder = try #require(Self.folder)
    let cases = try JSONDecoder().decode([Case].self, from: Data(contentsOf: URL(fileURLWithPath: "\(folder)/cases.json")))
    var passed = 0
    for (index, item) in cases.enumerated() {
      let found = try Self.run(item, in: folder)
      let expected = item.expected.map(\.line).sorted()
      if found == expected { passed += 1 }
      #expect(found == expected, "case \(index), \(item.name) (\(item.analyzer))")
    }
    #expect(!cases.isEmpty)
    print("SUITE analysis \(passed) \(cases.count - passed) 0")
  }

  private static func run(_ item: Case, in folder: String) throws -> [String] {
    func source(_ path: String) throws -> ConfigSource {
      ConfigSource(name: path, bytes: Array(try Data(contentsOf: URL(fileURLWithPath: "\(folder)/\(path)"))))
    }
    var input = AnalysisInput { pem in
      guard let certificate = try? Certificate.parse(pem: pem).first else { return "it is no certificate" }
      return certificate.notAfter < Self.today ? "it has expired" : nil
    }
    if let path = item.meshConfig { input.use(meshConfig: try source(path)) }
    if let path = item.meshNetworks { input.use(meshNetworks: try source(path)) }
    input.addDefaultIngressGateway()
    for path in item.inputs { input.add(try source(path)) }
    let found: [Finding]
    if let analyzer = Analyzer.all.first(where: { $0.name == item.analyzer }) {
      found = analyzer.findings(in: input)
    } else if item.analyzer.hasPrefix(Self.admission) {
      found = Self.refusals(try item.inputs.map(source), of: item.analyzer)
    } else {
      return ["there is no analyzer \(item.analyzer)"]
    }
    // What is said twice of one object in the same words counts once.
    var said: Set<[String]> = []
    return found.filter { said.insert([$0.code, $0.object, $0.reason]).inserted }.map { finding in
      let level =
        switch finding.severity {
        case .error: "Error"
        case .warning: "Warning"
        case .info: "Info"
        }
      return "\(level) \(finding.code) \(finding.object)"
    }.sorted()
  }

  /// Istio validates schemas by analyzers of this name; here admission does.
  private static let admission = "schemaValidation"

  /// What admission says, of the kind at the end of the analyzer's name where there is one, without what only this mesh says.
  private static func refusals(_ sources: [ConfigSource], of analyzer: String) -> [Finding] {
    let kind = ObjectKind.allCases.map(\.documentKind).first(where: analyzer.hasSuffix)
    return ChangeSet(sources, defaultNamespace: "").findings.map(\.asAnalyzed).filter { finding in
      finding.code.hasPrefix("IST") && (kind.map { finding.object.hasPrefix("\($0) ") } ?? true)
    }
  }

  /// 2026: the certificate among the cases expired in 2023.
  private static let today: Int64 = 1_767_225_600
}
