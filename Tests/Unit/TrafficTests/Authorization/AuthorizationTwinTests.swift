import FoundationEssentials
import Primitives
import SnapshotModel
import TestSupport
import Testing

@testable import MeshCompiler
@testable import MeshObjects
@testable import Traffic

/// Drawn policies, as text, and drawn calls: what is compiled of them decides as `NaivePolicies` reads them.
@Suite struct AuthorizationTwinTests {
  /// `MESH_POLICY_SEEDS=1000000-1040000` draws other sets of policies than the usual ones, 25 calls for each.
  private static let seeds: [UInt64] = {
    let parts = ProcessInfo.processInfo.environment["MESH_POLICY_SEEDS"]?.split(separator: "-").compactMap { UInt64($0) } ?? []
    return parts.count == 2 && parts[0] < parts[1] ? Array(parts[0]..<parts[1]) : sampled(0..<200)
  }()

  @Test func `compiled policies decide as their text reads`() throws {
    let world = try World()
    var counts = (allowed: 0, total: 0)
    for seed in Self.seeds {
      var random = Draws(generator: SeededGenerator(seed: seed))
      let text = (0..<random.number(1...5)).map { random.policy($0) }.joined()
      let (access, naive) = try world.read(text)
      let (requests, connections) = (
        access.mapValues { Authorizer($0.requests) }, access.mapValues { Authorizer($0.connections) }
      )
      for _ in 0..<25 {
        var call = random.call()
        let service = random.one(["web", "other"])
        let expected = naive.allows(call, to: service)
        let decided = requests[service]?.decide(call.facts, call.testRequest).isAllowed
        call.request = nil
        let isOpen = connections[service]?.decide(call.facts, nil as TestRequest?).isAllowed
        guard decided == expected, isOpen == naive.allows(call, to: service) else {
          Issue.record("seed \(seed): \(service), request \(expected), connection \(!(isOpen ?? true))\n\(call)\n\(text)")
          return
        }
        counts.allowed += expected ? 1 : 0
        counts.total += 1
      }
    }
    #expect(counts.allowed > counts.total / 10 && counts.allowed < counts.total * 9 / 10, "\(counts) say little")
  }

  // MARK: What is there

  /// A workload behind two services.
  private struct World {
    private let record: WorkloadRecord
    private let settings: MeshSettings
    private static let services = ["other", "web"]

    init() throws {
      record = WorkloadRecord(
        node: try NodeName("n1"), name: "w", namespace: "default", service: nil, serviceAccount: "w",
        labels: ["app": "web", "version": "v1"], address: "127.0.0.1", meshAddress: "127.0.0.1", meshPort: 15008, ports: [],
        locality: Locality(parsing: ""), health: .healthy)
      var settings = MeshSettings(
        cluster: "test", trustDomain: "cluster.local", localNode: try NodeName("n1"), localAddress: "127.0.0.1",
        localLocality: Locality(parsing: ""))
      settings.snapshot.workloadTLS.aliases = ["old.example"]
      self.settings = settings
    }

    /// Who may call the workload, by the service that is called.
    func read(_ text: String) throws -> ([String: AccessPolicies], NaivePolicies) {
      let services = Self.services.map { name in
        "{apiVersion: v1, kind: Service, metadata: {name: \(name)}, spec: {selector: {app: web}, ports: [{port: 80}]}}\n---\n"
      }
      let changes = ChangeSet([ConfigSource(name: "drawn", bytes: Array((services.joined() + text).utf8))])
      try #require(!changes.hasErrors, "\(changes.findings)\n\(text)")
      var objects = ConfigStore(domain: "cluster.local")
      var entries: [ServiceCatalog.Entry] = []
      for (number, object) in changes.objects.enumerated() {
        let stored = StoredObject(object, created: UInt64(number + 1))
        _ = objects.put(stored)
        if object.key.kind == .service { entries += ServiceCatalog.entries(of: stored, settings) }
      }
      let catalog = ServiceCatalog(entries)
      var compiler = AccessCompiler(settings: settings)
      compiler.update(Set(objects.keys.filter { $0.kind == .authorizationPolicy }), objects)
      compiler.use(catalog, objects)
      let access = catalog.entries.indices.map {
        (catalog.entries[$0].service.name, compiler.policies(of: record, as: $0, in: catalog))
      }
      let written = changes.objects.compactMap { object -> NaivePolicies.Written? in
        guard case .authorizationPolicy(let spec) = object.spec else { return nil }
        return NaivePolicies.Written(namespace: object.key.namespace, spec: spec)
      }
      let naive = NaivePolicies(policies: written, labels: record.labels, trustDomains: ["cluster.local", "old.example"])
      return (Dictionary(uniqueKeysWithValues: access), naive)
    }
  }

  // MARK: Draws

  /// Few values, most of which meet each other.
  private struct Draws {
    var generator: SeededGenerator

    mutating func number(_ range: ClosedRange<Int>) -> Int { Int.random(in: range, using: &generator) }
    mutating func one(_ pool: [String]) -> String { pool[number(0...pool.count - 1)] }
    mutating func isRare(_ odds: Int) -> Bool { number(1...odds) == 1 }

    private static let principals = [
      "cluster.local/ns/a/sa/x", "old.example/ns/b/sa/y", "*/ns/a/sa/x", "cluster.local/ns/a/*", "*", "far/ns/a/sa/x",
      "*.example/ns/b/sa/y",
    ]
    private static let namespaces = ["a", "b", "a*", "*b", "*", "a*b"]
    private static let blocks = ["10.0.0.0/8", "10.1.2.3", "192.168.0.0/16", "0.0.0.0/0", "10.1.0.0/15"]
    private static let requestPrincipals = ["iss/joe", "iss/*", "*/joe", "*", "other/*"]
    private static let texts = ["one", "two", "one,two", "*", "o*", "*o"]

    /// `name: […]`, `notName: […]`, both or neither.
    private mutating func values(_ name: String, _ pool: [String], odds: Int = 3) -> [String] {
      guard isRare(odds) else { return [] }
      let negated = name == "values" ? "notValues" : "not\(name.prefix(1).uppercased())\(name.dropFirst())"
      func list(_ generator: inout Draws) -> String {
        "[\((0..<generator.number(1...3)).map { _ in "'\(generator.one(pool))'" }.joined(separator: ", "))]"
      }
      switch number(0...3) {
      case 0: return ["\(negated): \(list(&self))"]
      case 1: return ["\(name): \(list(&self))", "\(negated): \(list(&self))"]
      default: return ["\(name): \(list(&self))"]
      }
    }

    private mutating func source() -> String {
      var parts =
        isRare(4)
        ? values("serviceAccounts", ["x", "a/x", "b/y", "default/x"], odds: 1)
        : values("principals", Self.principals) + values("namespaces", Self.namespaces)
      parts += values("trustDomains", ["cluster.local", "old.example", "far", "*", "f*"], odds: 6)
      parts += values("ipBlocks", Self.blocks) + values("remoteIpBlocks", Self.blocks, odds: 6)
      parts += values("requestPrincipals", Self.requestPrincipals, odds: 6)
      return parts.isEmpty ? source() : "{source: {\(parts.joined(separator: ", "))}}"
    }

    private mutating func operation() -> String {
      let parts =
        values("hosts", ["reviews", "Reviews:80", "*.local", "r*", "reviews:*"]) + values("ports", ["80", "9080"])
        + values("methods", ["GET", "POST", "*", "P*"])
        + values("paths", ["/", "/a", "/a/*", "*/b", "/a/{*}/b", "/a/{**}", "/a/{**}/b", "/{*}/x/{**}", "*"])
      return parts.isEmpty ? operation() : "{operation: {\(parts.joined(separator: ", "))}}"
    }

    private mutating func condition() -> String {
      let keys: [(String, [String])] = [
        ("request.headers[X-Kind]", Self.texts), ("source.ip", Self.blocks), ("remote.ip", Self.blocks),
        ("source.namespace", Self.namespaces), ("source.principal", Self.principals), ("destination.ip", Self.blocks),
        ("destination.port", ["80", "9080"]), ("connection.sni", ["web", "WEB", "w*", "*"]),
        ("request.auth.principal", Self.requestPrincipals), ("request.auth.audiences", Self.texts),
        ("request.auth.presenter", Self.texts), ("request.auth.claims[groups]", Self.texts),
        ("request.auth.claims[scope]", Self.texts), ("request.auth.claims[a][b]", Self.texts),
      ]
      let (key, pool) = keys[number(0...keys.count - 1)]
      return "{key: '\(key)', \(values("values", pool, odds: 1).joined(separator: ", "))}"
    }

    private mutating func rule() -> String {
      var parts: [String] = []
      if isRare(2) { parts.append("from: [\((0..<number(1...2)).map { _ in source() }.joined(separator: ", "))]") }
      if isRare(2) { parts.append("to: [\((0..<number(1...2)).map { _ in operation() }.joined(separator: ", "))]") }
      if isRare(3) { parts.append("when: [\((0..<number(1...2)).map { _ in condition() }.joined(separator: ", "))]") }
      return "{\(parts.joined(separator: ", "))}"
    }

    mutating func policy(_ index: Int) -> String {
      let namespace = one(["default", "default", "default", "istio-system", "elsewhere"])
      let target = one([
        "", "", "selector: {matchLabels: {app: web}}, ", "selector: {matchLabels: {app: web, version: v2}}, ",
        "targetRefs: [{group: '', kind: Service, name: web}], ",
        "targetRefs: [{group: gateway.networking.k8s.io, kind: GatewayClass, name: istio-waypoint}], ",
      ])
      // More than a handful are found by their index.
      let rules = (0..<(isRare(3) ? number(5...9) : number(1...3))).map { _ in rule() }.joined(separator: ",\n    ")
      return """
        {apiVersion: security.istio.io/v1, kind: AuthorizationPolicy, metadata: {name: p\(index), namespace: \(namespace)}, \
        spec: {\(target)action: \(isRare(3) ? "DENY" : "ALLOW"), rules: [\(rules)]}}
        ---

        """
    }

    mutating func call() -> NaivePolicies.Call {
      let addresses = ["10.1.2.3", "10.9.9.9", "192.168.1.1", "172.16.0.1"]
      let principal = one([
        "cluster.local/ns/a/sa/x", "old.example/ns/b/sa/y", "far/ns/a/sa/x", "cluster.local/ns/acb/sa/y", "",
      ])
      let port = isRare(2) ? ":80" : ""
      var request = NaivePolicies.Call.Request(
        method: one(["GET", "POST", "PUT"]),
        path: one(["/", "/a", "/a/", "/a/b", "/a/x/b", "/a/x/y/b", "/b", "/q/x/", "/a//b", "/A/B", "/a/b/"]),
        query: one(["", "?x=/a"]), host: one(["reviews", "REVIEWS", "reviews.", "reviews.local", "other"]) + port,
        fields: (0..<number(0...2)).map { _ in (one(["x-kind", "X-KIND"]), one(["one", "two", "", "one, two"])) })
      if isRare(2) {
        func claim(_ name: String) -> String {
          let value = one([#""one""#, #""two""#, #"["two", "one"]"#, #""one two""#, "7", "[]"])
          return #""\#(name)": \#(value)"#
        }
        let names = ["aud", "azp", "groups", "scope"].filter { _ in isRare(2) }
        let members = [#""iss": "\#(one(["iss", "other"]))", "sub": "\#(one(["joe", "ann"]))""#, #""a": {\#(claim("b"))}"#]
        let text = "{\((members + names.map { claim($0) }).joined(separator: ", "))}"
        request.claims = try? JSONValue(parsing: Array(text.utf8), limits: .init(bytes: 1024, depth: 8, values: 64)).members
      }
      return NaivePolicies.Call(
        principal: principal.isEmpty ? nil : principal, source: one(addresses), remote: one(addresses),
        destination: one(addresses), port: isRare(2) ? 80 : 9080, serverName: isRare(2) ? one(["web", "Web", "x"]) : nil,
        request: request)
    }
  }
}

extension JSONValue {
  fileprivate var members: [String: JSONValue]? { if case .object(let members) = self { members } else { nil } }
}

extension NaivePolicies.Call {
  fileprivate var facts: PolicyAttributes {
    func address(_ text: String) -> [UInt8] { AddressBlock(text)?.address ?? [] }
    let peer = principal.flatMap { try? SPIFFEID(parsing: "spiffe://\($0)") }
    return PolicyAttributes(
      peer: peer.map { PeerIdentity($0) }, sourceAddress: address(source), remoteAddress: address(remote),
      destinationAddress: address(destination), destinationPort: port, serverName: serverName.map { Array($0.utf8) },
      claims: request?.claims.map { VerifiedClaims(.object($0)) })
  }

  fileprivate var testRequest: TestRequest? {
    request.map {
      TestRequest($0.method, $0.path + $0.query, authority: $0.host, headers: $0.fields.map { ($0.name, $0.value) })
    }
  }
}
