import FoundationEssentials
import HTTPCodec
import JOSE
import MeshCompiler
import MeshObjects
import Primitives
import SnapshotModel
import Testing

@testable import Traffic

/// Istio's own cases of RequestAuthentication, where their data is present.
@Suite(.enabled(if: AuthorizationCases.folder != nil, "no conformance data (istio/security not found)"))
struct TokenConformanceTests {
  @Test func `every request is answered as by Istio's proxy`() throws {
    let folder = try #require(AuthorizationCases.folder)
    let file = URL(fileURLWithPath: "\(folder)/jwt/tokens.json")
    let limits = JSONValue.Limits(bytes: 1 << 20, depth: 16, values: 1000)
    let document = try JSONValue(parsing: [UInt8](Data(contentsOf: file)), limits: limits)
    let tokens = try #require(document["tokens"]?.members)
    let written = try #require(document["jwks"])
    let keys = try JSONWebKeySet(parsing: written.string.map(bytes) ?? written.text, allowsSecrets: false)
    var (passed, failed) = (0, 0)
    for group in try AuthorizationCases.groups("jwt") {
      let policies = (group["policies"]?.string ?? "").replacing("{JWKS_URI}", with: Self.keysURL)
        .replacing("{JWKS_UNAVAILABLE}", with: "https://keys.test/unavailable")
      let workload = try Self.workload(policies, try #require(group["workload"]))
      for item in group["cases"]?.array ?? [] {
        let problem = try Self.problem(of: item, at: workload, tokens.compactMapValues(\.string), keys)
        #expect(problem == nil, "\(group["name"]?.string ?? ""): \(item["name"]?.string ?? "")")
        if problem == nil { passed += 1 } else { failed += 1 }
      }
    }
    print("SUITE tokens \(passed) \(failed) 0")
    #expect(passed > 0)
  }

  /// Its key set counts as fetched. `JWKSCacheTests` has the fetch itself.
  private static let keysURL = "https://keys.test/jwks"

  private static func workload(_ policies: String, _ written: JSONValue) throws -> LocalWorkload {
    let changes = ChangeSet([ConfigSource(name: "policies", bytes: bytes(policies))])
    #expect(changes.findings.allSatisfy { $0.severity != .error }, "\(changes.findings)")
    let settings = MeshSettings(
      cluster: "test", trustDomain: "cluster.local", localNode: try NodeName("n1"), localAddress: "127.0.0.1",
      localLocality: Locality(parsing: ""))
    let snapshot = MeshSnapshot.compile(
      revision: 1, registryVersion: 1,
      objects: changes.objects.enumerated().map { StoredObject($0.element, created: UInt64($0.offset + 1)) },
      workloads: [try AuthorizationCases.record(written)], settings: settings
    ).snapshot
    return try #require(snapshot.localWorkloads.first)
  }

  /// nil when the request is answered as it should be.
  private static func problem(of item: JSONValue, at workload: LocalWorkload, _ tokens: [String: String], _ keys: JSONWebKeySet)
    throws -> String?
  {
    func filled(_ text: String?) -> String { tokens.reduce(text ?? "") { $0.replacing("{\($1.key)}", with: $1.value) } }
    let fields = (item["headers"]?.members ?? [:]).map { "\($0.key): \(filled($0.value.string))\r\n" }.joined()
    let line = "\(filled(item["method"]?.string)) \(filled(item["path"]?.string)) HTTP/1.1\r\n"
    let answer = try Token.answer(
      workload, Token.request("\(line)Host: \(filled(item["host"]?.string))\r\n\(fields)"), alsoAuthorizes: true,
      fetched: [.url(keysURL): keys])
    let expected = item["expect"] ?? .null
    let status = UInt64(answer.refusal?.status ?? 200)
    guard status == expected["status"]?.unsigned else { return "\(status)" }
    guard status == 200 else { return nil }
    if answer.claims?.claims != expected["claims"] { return "other claims" }
    let head = answer.head.lowercased()
    for (name, value) in expected["headers"]?.members ?? [:]
    where !head.contains("\r\n\(name.lowercased()): \(filled(value.string).lowercased())\r\n") {
      return "\(name) is not there"
    }
    return expected["absent"]?.array?.compactMap(\.string).first { head.contains("\r\n\($0.lowercased()):") }
  }
}

extension JSONValue {
  fileprivate var members: [String: JSONValue]? { if case .object(let members) = self { members } else { nil } }
}
