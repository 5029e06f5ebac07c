import Primitives
import Testing

@testable import MeshCompiler
@testable import MeshObjects
@testable import SnapshotModel

/// Which workloads and gateways a security object is for.
@Suite struct AccessCompilerTests {
  private static func policy(_ name: String, _ spec: String, namespace: String = "default", _ annotations: String = "")
    -> String
  {
    """
    {apiVersion: security.istio.io/v1, kind: AuthorizationPolicy, \
    metadata: {name: \(name), namespace: \(namespace), annotations: {\(annotations)}}, spec: {\(spec)}}
    ---

    """
  }

  /// Names of the policies whose rules a call is asked by.
  private func names(_ access: AccessPolicies) -> [String] {
    let rules = access.requests.external.map(\.rules) + [access.requests.deny, access.requests.allow].compactMap { $0 }
    return rules.flatMap(\.rules).map(\.origin.policy)
  }

  @Test func `policies are for the workloads of their namespace, or of all, that have the labels`() throws {
    let any = "rules: [{}]"
    let objects =
      Self.policy("of-all", any, namespace: "istio-system") + Self.policy("of-namespace", "action: DENY, \(any)")
      + Self.policy("of-labels", "selector: {matchLabels: {app: reviews}}, \(any)")
      + Self.policy("of-others", "selector: {matchLabels: {app: ratings}}, \(any)")
      + Self.policy("elsewhere", any, namespace: "other") + Self.policy("tried", any, "istio.io/dry-run: 'true'")
    let (snapshot, _) = try Fixture.compile(objects, [Fixture.workload("reviews")])
    #expect(names(snapshot.localWorkloads[0].access) == ["of-namespace", "of-all", "of-labels"])
    #expect(snapshot.localWorkloads[0].access.requests.dryRun.map(\.name) == ["tried"])
  }

  @Test func `only the ports that were not tried admit replicas, and an ALLOW policy ends the privacy`() throws {
    let labels = ["app": "db", "private.mesh-node.io/9091": "host", PrivatePortLabel.othersKey: "host"]
    let db = try Fixture.workload("db", labels: labels)
    let rules = try Fixture.compile("", [db]).0.localWorkloads[0].access.connections.deny?.rules ?? []
    let exempt: [[ValueMatch]] = rules.map { $0.sources.joined().filter { $0.attribute == .serviceAccount }.flatMap(\.none) }
    #expect(exempt == [[], [.exact(Array("default/db".utf8))]])
    #expect(names(try Fixture.compile(Self.policy("all", "rules: [{}]"), [db]).0.localWorkloads[0].access) == ["all"])
  }

  @Test func `what is only tried is compiled apart, for connections as they are judged`() throws {
    let tried = "istio.io/dry-run: 'true'"
    let get = "rules: [{to: [{operation: {methods: [GET]}}]}]"
    let objects =
      Self.policy("deny", "action: DENY, \(get)", tried) + Self.policy("allow", get, tried)
      + Self.policy("enforced", "action: DENY, \(get)", "istio.io/dry-run: 'false'")
    let access = try Fixture.compile(objects, [Fixture.workload("reviews")]).0.localWorkloads[0].access
    #expect(names(access) == ["enforced"] && access.requests.allow == nil && access.connections.allow == nil)
    #expect(access.requests.dryRun.map(\.action) == [.deny, .allow])
    #expect(access.requests.dryRun.map(\.rules.rules.count) == [1, 1])
    #expect(access.connections.dryRun.map(\.rules.rules.count) == [1, 0], "a rule about requests lets no connection in")
  }

  @Test func `what is to be audited is no decision, and on connections as wide as a denial`() throws {
    let objects = Self.policy("watch", "action: AUDIT, rules: [{to: [{operation: {methods: [GET]}}]}]")
    let access = try Fixture.compile(objects, [Fixture.workload("reviews")]).0.localWorkloads[0].access
    #expect(names(access).isEmpty && !access.isEmpty)
    #expect(access.requests.audit?.rules.first?.operations.first?.count == 1)
    #expect(access.connections.audit?.rules.first?.operations == [[]])
  }

  @Test func `a policy for a Gateway holds at its listeners, and nowhere else`() throws {
    let gateways = ["edge", "inner"].enumerated().map { number, name in
      """
      apiVersion: gateway.networking.k8s.io/v1
      kind: Gateway
      metadata: {name: \(name)}
      spec: {gatewayClassName: istio, listeners: [{name: a, port: \(8080 + number), protocol: HTTP}]}
      ---

      """
    }.joined()
    let target = "{group: gateway.networking.k8s.io, kind: Gateway, name: edge}"
    let objects = gateways + Self.policy("of-edge", "targetRefs: [\(target)], rules: [{}]")
    let gateway = try Fixture.workload(nil, "gw", labels: ["istio": "ingressgateway"], isGateway: true)
    let (snapshot, _) = try Fixture.compile(objects, [gateway])
    let found = snapshot.gateways.map { "\($0.port) \(names($0.access))" }.sorted()
    #expect(found == ["8080 [\"of-edge\"]", "8081 []"])
    #expect(snapshot.localWorkloads[0].access.isEmpty)
  }

  @Test func `who is asked by HTTP closes connections only at HTTP ports, and who is unknown lets nobody in`() throws {
    let mesh = """
      apiVersion: v1
      kind: ConfigMap
      metadata: {name: istio, namespace: istio-system}
      data:
        mesh: |
          extensionProviders:
          - {name: web, envoyExtAuthzHttp: {service: a, port: 1}}
          - {name: calls, envoyExtAuthzGrpc: {service: a, port: 1}}
      ---

      """
    let policies = ["web", "calls", "nobody"].map { Self.policy($0, "action: CUSTOM, provider: {name: \($0)}, rules: [{}]") }
    let (snapshot, _) = try Fixture.compile(mesh + policies.joined(), [Fixture.workload("reviews")])
    let access = snapshot.localWorkloads[0].access
    #expect(access.requests.external.map(\.provider) == ["web", "calls", "nobody"])
    #expect(access.requests.external.map { $0.authorizer == nil } == [false, false, true])
    #expect(access.connections.external.map(\.provider) == ["calls", "nobody"])
    #expect(access.connections.closedAtHTTPPorts?.origins.map(\.policy) == ["web"])
    #expect(access.connections.closedAtUndeclaredPorts == nil, "a policy of a whole namespace may stand beside a database")
  }

  /// An authorizer in front of everything, and a Sidecar that shows nothing of it.
  private static let asking =
    """
    apiVersion: v1
    kind: ConfigMap
    metadata: {name: istio, namespace: istio-system}
    data: {mesh: "extensionProviders: [{name: a, envoyExtAuthzGrpc: {service: SERVICE, port: 9000}}]"}
    ---
    apiVersion: v1
    kind: Service
    metadata: {name: authorizer, namespace: security}
    spec: {selector: {app: authorizer}, ports: [{name: grpc, port: 9000, targetPort: 9080}]}
    ---
    apiVersion: networking.istio.io/v1
    kind: Sidecar
    metadata: {name: default, namespace: default}
    spec: {egress: [{hosts: [./*]}]}
    ---

    """ + policy("all", "action: CUSTOM, provider: {name: a}, rules: [{}]", namespace: "istio-system")

  @Test func `an authorizer is found whatever a Sidecar shows, and not asked about calls to itself`() throws {
    let workloads = [try Fixture.workload("reviews"), try Fixture.workload("authorizer", namespace: "security")]
    let host = "authorizer.security.svc.cluster.local"
    for (name, isFound) in [(host, true), ("security/" + host, true), ("default/" + host, false), ("nobody.example", false)] {
      let (snapshot, _) = try Fixture.compile(Self.asking.replacing("SERVICE", with: name), workloads)
      let reviews = try #require(snapshot.localWorkloads.first { $0.identity.description.hasSuffix("/reviews") })
      #expect(reviews.calledServices.values.map { snapshot.clusters[$0].name } == (isFound ? ["outbound|9000||\(host)"] : []))
      #expect(reviews.access.requests.external.count == 1)
      let authorizer = try #require(snapshot.localWorkloads.first { $0.identity.description.hasSuffix("/authorizer") })
      #expect(authorizer.access.requests.external.isEmpty == isFound)
    }
  }

  @Test func `an authorizer that has gone is not one that never was`() throws {
    let host = "authorizer.default.svc.cluster.local"
    let objects = Fixture.stored(
      """
      apiVersion: v1
      kind: ConfigMap
      metadata: {name: istio, namespace: istio-system}
      data: {mesh: "extensionProviders: [{name: a, envoyExtAuthzGrpc: {service: \(host), port: '9080'}}]"}
      ---

      """ + Self.policy("all", "action: CUSTOM, provider: {name: a}, selector: {matchLabels: {app: reviews}}, rules: [{}]"))
    var compiler = SnapshotCompiler(settings: try Fixture.settings())
    compiler.replace(objects: objects)
    let reviews = try Fixture.workload("reviews")
    func asked(_ others: [WorkloadRecord]) throws -> (called: Int, absent: Int) {
      compiler.replace(workloads: [reviews] + others)
      let snapshot = compiler.compile(revision: 1, registryVersion: 1).snapshot
      let own = try #require(snapshot.localWorkloads.first { $0.identity.description.hasSuffix("/reviews") })
      let absent = own.calledServices.values.count { snapshot.clusters[$0].endpoints.isEmpty }
      return (own.calledServices.count - absent, absent)
    }
    #expect(try asked([]) == (0, 0))
    #expect(try asked([Fixture.workload("authorizer")]) == (1, 0))
    compiler.use(allocated: [host: "240.240.0.1"])
    #expect(try asked([]) == (0, 1))
  }

  @Test func `a policy that changes compiles no route, and rules that stay are the same ones`() throws {
    var compiler = SnapshotCompiler(settings: try Fixture.settings())
    compiler.replace(workloads: [try Fixture.workload("reviews"), try Fixture.workload("ratings")])
    compiler.replace(objects: Fixture.stored(Self.policy("a", "selector: {matchLabels: {app: ratings}}, rules: [{}]")))
    let first = compiler.compile(revision: 1, registryVersion: 1).snapshot
    compiler.put(try Fixture.workload("reviews", "v2"))
    let second = compiler.compile(revision: 1, registryVersion: 2).snapshot
    #expect(first.localWorkloads[0].access.requests.allow != nil)
    #expect(first.localWorkloads[0].access.requests.allow === second.localWorkloads[0].access.requests.allow)
    compiler.put(Fixture.stored(Self.policy("b", "rules: [{}]"))[0])
    let third = compiler.compile(revision: 2, registryVersion: 2).snapshot
    #expect(third.localWorkloads.map { names($0.access) } == [["a", "b"], ["b"], ["b"]])
    #expect(compiler.work == CompileWork())
  }

  @Test func `a changed policy among many joins rules anew only where it applies, and a changed endpoint nowhere`() throws {
    var compiler = SnapshotCompiler(settings: try Fixture.settings())
    let names = (0..<4).map { "s\($0)" }
    compiler.replace(workloads: try names.map { try Fixture.workload($0) })
    func text(_ index: Int, _ method: String) -> String {
      Self.policy(
        "p\(index)", "selector: {matchLabels: {app: s\(index % 4)}}, rules: [{to: [{operation: {methods: [\(method)]}}]}]")
    }
    compiler.replace(objects: Fixture.stored((0..<100).map { text($0, "GET") }.joined()))
    let first = compiler.compile(revision: 1, registryVersion: 1).snapshot.localWorkloads.map(\.access.requests.allow)
    var moved = try Fixture.workload("s0")
    moved.health = .leaving
    compiler.put(moved)
    let second = compiler.compile(revision: 1, registryVersion: 2).snapshot.localWorkloads.map(\.access.requests.allow)
    #expect(zip(first, second).allSatisfy { $0 != nil && $0 === $1 })
    compiler.put(StoredObject(Fixture.changeSet(text(41, "POST")).objects[0], created: 42))
    let third = compiler.compile(revision: 2, registryVersion: 2).snapshot.localWorkloads.map(\.access.requests.allow)
    #expect(zip(first, third).map { $0 === $1 } == [true, false, true, true])
    // In its place among the others, which are the same.
    let (old, new) = (first[1]?.rules ?? [], third[1]?.rules ?? [])
    #expect(old.count == 25 && zip(old, new).map { $0 == $1 } == (0..<25).map { $0 != 10 })
  }

  @Test func `all rules on tokens that apply are in force together`() throws {
    func tokens(_ name: String, _ spec: String, namespace: String = "default") -> String {
      "{apiVersion: security.istio.io/v1, kind: RequestAuthentication, metadata: {name: \(name), namespace: \(namespace)}, "
        + "spec: {\(spec)}}\n---\n"
    }
    let keys = "jwks: '{\"keys\": []}'"
    let all = """
      {issuer: all, audiences: [a], jwksUri: 'https://a.com/keys', timeout: 2s, fromHeaders: [{name: X-Token, prefix: 'T '}], \
      fromParams: [token], fromCookies: [session], forwardOriginalToken: true, outputPayloadToHeader: x-payload, \
      outputClaimToHeaders: [{header: x-key, claim: nested.key}], presence: REQUIRED, spaceDelimitedClaims: [roles]}
      """
    let objects =
      tokens("mesh", "jwtRules: [{issuer: of-mesh, \(keys)}]", namespace: "istio-system")
      + tokens("labels", "selector: {matchLabels: {app: reviews}}, jwtRules: [\(all)]")
      + tokens("others", "selector: {matchLabels: {app: ratings}}, jwtRules: [{issuer: 'https://b.com'}]")
    let (snapshot, _) = try Fixture.compile(objects, [Fixture.workload("reviews"), Fixture.workload("ratings")])
    func origin(_ policy: String, in namespace: String = "default") -> AuthorizationRule.Origin {
      .init(namespace: namespace, policy: policy, rule: 0)
    }
    let ofMesh = TokenRule(
      issuer: "of-mesh", keys: .inline(Array(#"{"keys": []}"#.utf8)), origin: origin("mesh", in: "istio-system"))
    let ofLabels = TokenRule(
      issuer: "all", audiences: ["a"], keys: .url("https://a.com/keys"), fetchTime: .seconds(2),
      locations: [
        .header(name: Array("x-token".utf8), prefix: Array("T ".utf8)), .query(Array("token".utf8)),
        .cookie(Array("session".utf8)),
      ], forwardsToken: true, payloadField: Array("x-payload".utf8),
      claimFields: [.init(name: Array("x-key".utf8), claim: ["nested", "key"])], isRequired: true,
      spaceDelimitedClaims: ["roles"], origin: origin("labels"))
    let ofOthers = TokenRule(issuer: "https://b.com", keys: .discovery(issuer: "https://b.com"), origin: origin("others"))
    let found = Dictionary(
      uniqueKeysWithValues: snapshot.localWorkloads.map { (snapshot.workloads[$0.workload].app, $0.access.tokens) })
    #expect(found == ["reviews": [ofMesh, ofLabels], "ratings": [ofMesh, ofOthers]])
  }
}
