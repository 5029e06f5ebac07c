import FoundationEssentials
import HTTPCodec
import Primitives
import SnapshotModel
import TestSupport
import Testing

@testable import MeshCompiler
@testable import MeshObjects
@testable import Traffic

/// Istio's own cases of AuthorizationPolicy, where their data is present.
@Suite(.enabled(if: AuthorizationCases.folder != nil, "no conformance data (istio/security not found)"))
struct AuthorizationConformanceTests {
  /// The cases that Istio allows, and that we refuse or have an authorizer check, by group and name. docs/reference/differences.md
  /// says why.
  private static let stricter: [[String]: String] = {
    let refused = "deny by no rule"
    var cases: [[String]: String] = [["TestAuthz_PathTemplating", "http /store//cart"]: refused]
    for host in ["not-exact.com:8080", "x.not-suffix.com:8080"] {
      cases[["http/allow-full-rule not hosts", "httpbin-1#0: host \"\(host)\""]] = refused
    }
    for group in ["http/allow-full-rule", "http/allow-path"] {
      for (list, path) in [("paths", "//path/template"), ("not paths", "/NOT-EXACT"), ("not paths", "/not-prefix")] {
        cases[["\(group) \(list)", "httpbin-1#0: path \"\(path)\""]] = refused
      }
    }
    for (provider, outcome) in [("gRPC", "asked"), ("HTTP", "asked"), ("unknown", "denied")] {
      for number in 1...2 {
        cases[["http/custom-simple-http \(provider) provider", "httpbin-\(number)#0: path \"/HTTPBIN\(number)\""]] =
          "\(outcome) by ns[foo]-policy[httpbin-\(number)]-rule[0]"
      }
    }
    return cases
  }()

  @Test func `every case is decided as Istio's proxy decides it, or is listed as stricter`() throws {
    var differing = 0
    var passed = 0
    var failed = 0
    for group in try AuthorizationCases.groups("authz") {
      let world = try AuthorizationCases.World(group)
      for item in group["cases"]?.array ?? [] {
        let problem = try world.problem(of: item)
        let listed: String? = Self.stricter[[group.text("name"), item.text("name")]]
        #expect(problem == listed, "\(group.text("name")): \(item.text("name"))")
        if problem != listed { failed += 1 } else if listed == nil { passed += 1 } else { differing += 1 }
      }
    }
    print("SUITE authorization \(passed) \(failed) \(differing)")
    #expect(passed > 0 && differing == Self.stricter.count)
  }

  /// The mesh's own calls are mutual TLS in every mode, so plaintext is what a mode is about here.
  @Test func `plaintext is refused where a PeerAuthentication demands mutual TLS`() throws {
    var checked = 0
    for group in try AuthorizationCases.groups("peer") {
      let changes = ChangeSet([ConfigSource(name: "policies", bytes: Array(group.text("policies").utf8))])
      let policies = changes.objects.compactMap { object -> (namespace: String, spec: PeerAuthentication)? in
        if case .peerAuthentication(let spec) = object.spec { (object.key.namespace, spec) } else { nil }
      }
      let record = try AuthorizationCases.record(try #require(group["workload"]))
      let demand = MutualTLSCompiler(
        policies: policies, rootNamespace: AuthorizationCases.settings(group.text("mesh")).rootNamespace
      )
      .demand(namespace: record.namespace, labels: record.labels)
      for item in group["cases"]?.array ?? [] where item.text("transport") == "plaintext" {
        let isRefused = item.text("expect") == "refused"
        let port = UInt16(item["port"]?.unsigned ?? 0)
        #expect(demand.holds(forPort: port) == isRefused, "\(group.text("name")): \(item.text("name"))")
        checked += 1
      }
    }
    #expect(checked > 0)
  }
}

enum AuthorizationCases {
  static let folder: String? = Repository.conformanceData("istio/security")

  static func groups(_ suite: String) throws -> [JSONValue] {
    guard let folder else { return [] }
    let bytes = Array(try Data(contentsOf: URL(fileURLWithPath: "\(folder)/\(suite)/cases.json")))
    let value = try JSONValue(parsing: bytes, limits: JSONValue.Limits(bytes: 1 << 26, depth: 64, values: 1 << 22))
    return value.array ?? []
  }

  /// A workload and the policies in force at it.
  struct World {
    let requests: Authorizer
    let connections: Authorizer
    let policies: AuthorizationPolicies

    init(_ group: JSONValue) throws {
      let settings = AuthorizationCases.settings(group.text("mesh"))
      let changes = ChangeSet([ConfigSource(name: "policies", bytes: Array(group.text("policies").utf8))])
      #expect(changes.findings.allSatisfy { $0.severity != .error }, "\(changes.findings)")
      let workload = try #require(group["workload"])
      let record = try AuthorizationCases.record(workload)
      let selection = PolicySelection(rootNamespace: settings.rootNamespace)
      let policies: [AuthorizationCompiler.Policy] = changes.objects.compactMap { object in
        guard case .authorizationPolicy(let spec) = object.spec,
          !PolicyRules.isDryRun(object.meta),
          selection.applies(spec.target, of: object.key.namespace, to: record.labels, in: record.namespace)
        else { return nil }
        return AuthorizationCompiler.Policy(key: object.key, spec: spec)
      }
      let compiler = AuthorizationCompiler(
        authorizers: settings.authorizers, trustDomains: TrustDomainNames(own: settings.trustDomain, aliases: settings.aliases))
      self.policies = compiler.compile(policies, for: .requests)
      requests = Authorizer(self.policies)
      connections = Authorizer(compiler.compile(policies, for: .connections))
    }

    /// nil when the case is decided as it should be.
    func problem(of item: JSONValue) throws -> String? {
      let facts = AuthorizationCases.facts(item)
      let isRequest = item.text("protocol") == "http"
      let request = try isRequest ? AuthorizationCases.request(item) : nil
      let authorizer = isRequest ? requests : connections
      let expected = item["expect"] ?? .null
      let deciding = Set(expected["by"]?.array?.compactMap(\.string) ?? [])
      let decision = authorizer.decide(facts, request)
      switch authorizer.external(facts, request) {
      case .ask(let index, let rule):
        guard expected.text("decision") == "ask" else { return "asked by \(rule)" }
        guard authorizer.external(facts, request, from: index + 1) == .none else { return "asks twice" }
        let name = authorizer.policies.external[index].provider
        if name != expected.text("provider") { return "asked \(name)" }
        if !deciding.contains(rule.name) { return "asked by \(rule)" }
        let then = decision.isAllowed ? "allow" : "deny"
        return then == expected.text("then") ? nil : "then \(then)"
      case .deny(let rule):
        return expected.text("decision") == "deny" && deciding.contains(rule.name) ? nil : "denied by \(rule)"
      case .none: break
      }
      let said = decision.isAllowed ? "allow" : "deny"
      if said != expected.text("decision") { return "\(said) by \(decision.rule?.description ?? "no rule")" }
      let isNamed = decision.rule.map { deciding.contains($0.name) } ?? deciding.isEmpty
      return isNamed ? nil : "by \(decision.rule?.description ?? "no rule")"
    }
  }

  static func record(_ workload: JSONValue) throws -> WorkloadRecord {
    WorkloadRecord(
      node: try NodeName("n1"), name: "w", namespace: workload.text("namespace"), service: nil,
      serviceAccount: workload.text("serviceAccount"), labels: workload["labels"]?.strings ?? [:], address: "127.0.0.1",
      meshAddress: "127.0.0.1", meshPort: 15008, ports: [], locality: Locality(parsing: ""), health: .healthy)
  }

  /// The request as a proxy reads it.
  private static func request(_ item: JSONValue) throws -> RequestHead {
    var lines = ["\(item.text("method")) \(item.text("path")) HTTP/1.1", "host: \(item.text("host"))"]
    lines += (item["headers"]?.strings ?? [:]).map { "\($0.key): \($0.value)" }
    let bytes = Array((lines.joined(separator: "\r\n") + "\r\n\r\n").utf8)
    var parser = RequestParser()
    var head = RequestHead()
    let count = try parser.parse(bytes.span, from: 0, into: &head)
    try #require(count == bytes.count)
    return head
  }

  private static func facts(_ item: JSONValue) -> PolicyAttributes {
    func address(_ name: String) -> [UInt8] { AddressBlock(item.text(name))?.address ?? [] }
    let peer = item["sourcePrincipal"]?.string.flatMap { try? SPIFFEID(parsing: "spiffe://\($0)") }
    return PolicyAttributes(
      peer: peer.map { PeerIdentity($0) }, sourceAddress: address("directIP"), remoteAddress: address("remoteIP"),
      destinationAddress: address("destinationIP"), destinationPort: UInt16(item["port"]?.unsigned ?? 0),
      serverName: item["sni"]?.string.map { Array($0.utf8) }, claims: item["claims"].map { VerifiedClaims($0) })
  }

  fileprivate struct Settings {
    var trustDomain = "cluster.local"
    var aliases: [String] = []
    var rootNamespace = "istio-system"
    var authorizers: [String: ExternalAuthorizer] = [:]
  }

  fileprivate static func settings(_ text: String) -> Settings {
    var settings = Settings()
    guard let mesh = YAMLParser.parse(Array(text.utf8)).documents.first else { return settings }
    if case .string(let name)? = mesh["trustDomain"]?.value { settings.trustDomain = name }
    if case .string(let name)? = mesh["rootNamespace"]?.value { settings.rootNamespace = name }
    if case .sequence(let names)? = mesh["trustDomainAliases"]?.value {
      settings.aliases = names.compactMap { if case .string(let name) = $0.value { name } else { nil } }
    }
    if case .sequence(let providers)? = mesh["extensionProviders"]?.value {
      for provider in providers {
        guard case .string(let name)? = provider["name"]?.value else { continue }
        settings.authorizers[name] = ExternalAuthorizer(
          service: CalledService(host: name, port: 1), form: provider["envoyExtAuthzGrpc"] != nil ? .grpc : .http(.init()))
      }
    }
    return settings
  }
}

extension AuthorizationRule.Origin {
  /// As the cases name rules.
  fileprivate var name: String { "\(namespace)/\(policy)#\(rule)" }
}

extension JSONValue {
  fileprivate func text(_ name: String) -> String { self[name]?.string ?? "" }
  fileprivate var strings: [String: String] {
    guard case .object(let members) = self else { return [:] }
    return members.compactMapValues(\.string)
  }
}
