import HTTPCodec
import MeshCompiler
import MeshObjects
import Primitives
import SnapshotModel
import Testing
import Traffic

/// Where implementations of Istio's API go wrong: each trap by itself, from the YAML to the decision.
@Suite struct TrapTests {
  private static let services = """
    {apiVersion: v1, kind: Service, metadata: {name: web}, spec: {ports: [{port: 80, name: http}], selector: {app: web}}}
    ---
    {apiVersion: v1, kind: Service, metadata: {name: other}, spec: {ports: [{port: 80, name: http}], selector: {app: other}}}
    ---
    {apiVersion: v1, kind: Service, metadata: {name: web, namespace: shop}, spec: {ports: [{port: 80, name: http}]}}
    ---
    {apiVersion: v1, kind: Service, metadata: {name: data}, spec: {ports: [{port: 3306, name: tcp-data}]}}
    ---

    """

  private static func istio(_ kind: String, _ name: String, _ spec: String, namespace: String = "default") -> String {
    "{apiVersion: networking.istio.io/v1, kind: \(kind), metadata: {name: \(name), namespace: \(namespace)}, spec: {\(spec)}}\n---\n"
  }
  private static func http(_ rules: String, hosts: String = "web", name: String = "rules", _ more: String = "") -> String {
    istio("VirtualService", name, "hosts: [\(hosts)], http: [\(rules)]\(more)")
  }
  private static func route(_ kind: String, _ rules: String) -> String {
    """
    {apiVersion: gateway.networking.k8s.io/v1, kind: \(kind), metadata: {name: route, namespace: default}, \
    spec: {parentRefs: [{group: '', kind: Service, name: web}], rules: [\(rules)]}}
    ---

    """
  }
  private static let toWeb = "route: [{destination: {host: web}}]"
  private static let toOther = "route: [{destination: {host: other}}]"

  private static func workload(
    _ app: String, labels: [String: String] = [:], locality: String = "r/z/s", isGateway: Bool = false, node: String = "n1"
  ) throws -> WorkloadRecord {
    WorkloadRecord(
      node: try NodeName(node), name: "\(app)-\(node)", namespace: "default", service: isGateway ? nil : app,
      serviceAccount: app,
      labels: labels.merging(["app": app]) { $1 }, address: "127.0.0.1", meshAddress: "127.0.0.1", meshPort: 15008,
      ports: [.init(name: "http", servicePort: nil, port: 80, protocol: .http)], locality: Locality(parsing: locality),
      health: .healthy, isGateway: isGateway)
  }

  private func mesh(_ text: String, _ more: [WorkloadRecord] = []) throws -> MeshSnapshot {
    let changes = ChangeSet([ConfigSource(name: "trap.yaml", bytes: bytes(Self.services + text))])
    #expect(changes.findings.filter { $0.severity == .error } == [])
    let objects = changes.objects.enumerated().map { StoredObject($0.element, created: UInt64($0.offset + 1)) }
    let settings = MeshSettings(
      cluster: "test", trustDomain: "cluster.local", localNode: try NodeName("n1"), localAddress: "127.0.0.1",
      localLocality: Locality(parsing: "r/z/s"))
    let workloads = try [Self.workload("client"), Self.workload("other"), Self.workload("web")] + more
    return MeshSnapshot.compile(
      revision: 1, registryVersion: 1, objects: objects, workloads: workloads, settings: settings
    ).snapshot
  }

  private func plan(
    _ snapshot: MeshSnapshot, _ target: String = "/", host: String = "web", headers: [(String, String)] = [], port: UInt16 = 80,
    seed: UInt64 = 1
  ) throws -> RoutePlan {
    var random = SeededGenerator(seed: seed)
    let table = try #require(snapshot.outbound.first)
    return Router.route(
      TestRequest("GET", target, authority: host, headers: headers), RequestContext(port: port), in: table, random: &random)
  }
  private func route(_ snapshot: MeshSnapshot, _ plan: RoutePlan) throws -> Route {
    try #require(plan.route.map { snapshot.outbound[0][$0] })
  }
  /// The host of the cluster a request goes to; nil when it goes nowhere.
  private func destination(
    _ snapshot: MeshSnapshot, _ target: String = "/", host: String = "web", headers: [(String, String)] = [],
    port: UInt16 = 80, seed: UInt64 = 1
  ) throws -> String? {
    let outcome = try plan(snapshot, target, host: host, headers: headers, port: port, seed: seed).outcome
    guard case .forward(let cluster, _) = outcome else { return nil }
    return snapshot.clusters[cluster].host
  }
  private func cluster(_ snapshot: MeshSnapshot, _ name: String) throws -> Cluster {
    try #require(snapshot.clusters.first { $0.name == name })
  }
  private static func host(_ name: String, _ namespace: String = "default") -> String {
    "\(name).\(namespace).svc.cluster.local"
  }

  @Test func `1. short names resolve in the rule's namespace`() throws {
    let snapshot = try mesh(
      Self.istio(
        "VirtualService", "rules", "hosts: [other.default.svc.cluster.local], http: [{route: [{destination: {host: web}}]}]",
        namespace: "shop"))
    #expect(try destination(snapshot, host: "other") == Self.host("web", "shop"))
  }

  @Test func `2. a VirtualService prefix matches /v2example, an HTTPRoute's does not`() throws {
    let old = try mesh(Self.http("{name: v2, match: [{uri: {prefix: /v2}}], \(Self.toOther)}"))
    #expect(try destination(old, "/v2example") == Self.host("other"))
    let new = try mesh(Self.route("HTTPRoute", "{matches: [{path: {value: /v2}}], backendRefs: [{name: other, port: 80}]}"))
    #expect(try destination(new, "/v2/example") == Self.host("other"))
    #expect(try plan(new, "/v2example").outcome == .notFound)
  }

  @Test func `3. without a percentage a fault strikes nobody and a mirror copies everything`() throws {
    let snapshot = try mesh(
      Self.http("{fault: {abort: {httpStatus: 500}, delay: {fixedDelay: 1s}}, mirror: {host: other}, \(Self.toWeb)}"))
    for seed in 1..<100 {
      let plan = try plan(snapshot, seed: UInt64(seed))
      #expect(plan.fault == .none && plan.mirrors == 1)
    }
  }

  @Test func `4. header operations remove, then set, then add`() throws {
    let snapshot = try mesh(
      Self.http("{headers: {request: {add: {x: added}, set: {x: set}, remove: [x, y]}}, \(Self.toWeb)}"))
    var fields = FieldList([("x", "old"), ("y", "old")])
    try route(snapshot, plan(snapshot)).requestHeaders.apply(to: &fields)
    #expect(fields.lines == ["x: set", "x: added"])
  }

  @Test func `5. a rewrite of the prefix /foo to / gives //bar`() throws {
    let snapshot = try mesh(Self.http("{match: [{uri: {prefix: /foo}}], rewrite: {uri: /}, \(Self.toWeb)}"))
    let request = TestRequest("GET", "/foo/bar", authority: "web")
    let plan = try plan(snapshot, "/foo/bar")
    #expect(text(PathRewriting.path(of: request, try route(snapshot, plan), match: plan.route?.match)) == "//bar")
  }

  @Test func `6. a lone destination with weight 0 gets everything`() throws {
    let snapshot = try mesh(Self.http("{route: [{destination: {host: other}, weight: 0}]}"))
    for seed in 1..<50 { #expect(try destination(snapshot, seed: UInt64(seed)) == Self.host("other")) }
  }

  @Test func `7. weight 0 next to others gets nothing`() throws {
    let snapshot = try mesh(
      Self.http("{route: [{destination: {host: other}, weight: 0}, {destination: {host: web}, weight: 1}]}"))
    for seed in 1..<50 { #expect(try destination(snapshot, seed: UInt64(seed)) == Self.host("web")) }
  }

  @Test func `8. withoutHeaders compares a missing header with the empty string`() throws {
    let rules = "{match: [{withoutHeaders: {x: {regex: '^$'}}}], \(Self.toOther)}, {\(Self.toWeb)}"
    let snapshot = try mesh(Self.http(rules))
    #expect(try destination(snapshot) == Self.host("web"))
    #expect(try destination(snapshot, headers: [("x", "1")]) == Self.host("other"))
    let absent = try mesh(Self.http("{match: [{withoutHeaders: {x: {}}}], \(Self.toOther)}, {\(Self.toWeb)}"))
    #expect(try destination(absent) == Self.host("other"))
  }

  @Test func `9. sourceLabels do not count beside gateways in http, and do in tcp`() throws {
    let condition = "match: [{gateways: [mesh], sourceLabels: {app: nobody}}]"
    let snapshot = try mesh(
      Self.http("{\(condition), \(Self.toOther)}")
        + Self.istio("VirtualService", "tcp", "hosts: [data], tcp: [{\(condition), route: [{destination: {host: other}}]}]"))
    #expect(try destination(snapshot) == Self.host("other"))
    let table = try #require(snapshot.tcp.first)
    var random = SeededGenerator(seed: 1)
    let plan = TCPRouter.route(TCPRequest(host: bytes("data"), port: 3306), in: table, fallback: .notFound, random: &random)
    guard case .forward(let cluster, nil) = plan else { throw Problem("\(plan)") }
    #expect(snapshot.clusters[cluster].host == Self.host("data"))
  }

  @Test func `10. a VirtualService for a host that is not registered works on port 80 only`() throws {
    let snapshot = try mesh(Self.http("{\(Self.toOther)}", hosts: "example.com"))
    #expect(try destination(snapshot, host: "example.com") == Self.host("other"))
    #expect(try plan(snapshot, host: "example.com", port: 8080).route == nil)
  }

  @Test func `11. a second VirtualService for a mesh host is ignored, at a gateway it is appended`() throws {
    let first = "{match: [{uri: {prefix: /a}}], \(Self.toOther)}"
    let second = "{match: [{uri: {prefix: /b}}], \(Self.toOther)}"
    let snapshot = try mesh(Self.http(first) + Self.http(second, name: "second"))
    #expect(try destination(snapshot, "/a") == Self.host("other"))
    #expect(try plan(snapshot, "/b").outcome == .notFound)
    let names = try gatewayRoutes("{name: a, \(first.dropFirst())", "{name: b, \(second.dropFirst())")
    #expect(names == ["a", "b"])
  }

  @Test func `12. at gateways, catch-alls move behind the rules of other objects`() throws {
    let all = "{name: all, \(Self.toWeb)}"
    let names = try gatewayRoutes(
      "\(all), {name: a, match: [{uri: {prefix: /a}}], \(Self.toOther)}",
      "{name: b, match: [{uri: {exact: /b}}], \(Self.toOther)}")
    #expect(names == ["b", "all", "a"])
  }

  /// Names of the routes at a gateway that two objects bind the same host to.
  private func gatewayRoutes(_ first: String, _ second: String) throws -> [String] {
    let gateway = Self.istio(
      "Gateway", "gw", "selector: {app: edge}, servers: [{port: {number: 8080, name: http, protocol: HTTP}, hosts: ['*']}]")
    let bound = ", gateways: [gw]"
    let snapshot = try mesh(
      gateway + Self.http(first, hosts: "a.com", name: "first", bound)
        + Self.http(second, hosts: "a.com", name: "second", bound),
      [Self.workload("edge", isGateway: true)])
    let listener = try #require(snapshot.gateways.first)
    return listener.table.ports[0].virtualHosts[0].routes.map(\.name)
  }

  @Test func `an externalName with a last dot is an alias`() throws {
    let spec = "{type: ExternalName, externalName: \(Self.host("other"))., ports: [{port: 80, name: http}]}"
    let snapshot = try mesh("{apiVersion: v1, kind: Service, metadata: {name: alias}, spec: \(spec)}")
    #expect(try destination(snapshot, host: "alias") == Self.host("other"))
  }

  @Test func `13. levels of DestinationRules do not inherit`() throws {
    let snapshot = try mesh(
      Self.istio(
        "DestinationRule", "root", "host: '*.local', trafficPolicy: {connectionPool: {tcp: {maxConnections: 7}}}",
        namespace: "istio-system")
        + Self.istio("DestinationRule", "own", "host: web, trafficPolicy: {loadBalancer: {simple: RANDOM}}"))
    let web = try cluster(snapshot, "outbound|80||\(Self.host("web"))")
    #expect(web.loadBalancer.algorithm == .random && web.connectionPool.maxConnections == nil)
    #expect(try cluster(snapshot, "outbound|80||\(Self.host("other"))").connectionPool.maxConnections == 7)
  }

  @Test func `14. port-level settings replace whole blocks`() throws {
    let policy = """
      host: web, trafficPolicy: {connectionPool: {tcp: {maxConnections: 7}}, loadBalancer: {simple: RANDOM}, \
      portLevelSettings: [{port: {number: 80}, loadBalancer: {simple: ROUND_ROBIN}}]}
      """
    let web = try cluster(try mesh(Self.istio("DestinationRule", "own", policy)), "outbound|80||\(Self.host("web"))")
    #expect(web.loadBalancer.algorithm == .roundRobin && web.connectionPool.maxConnections == nil)
  }

  @Test func `15. a subset's policy holds only for what is routed to the subset`() throws {
    let rule = "host: web, subsets: [{name: v1, labels: {}, trafficPolicy: {loadBalancer: {simple: RANDOM}}}]"
    let snapshot = try mesh(Self.istio("DestinationRule", "own", rule))
    #expect(try cluster(snapshot, "outbound|80||\(Self.host("web"))").loadBalancer.algorithm == .leastRequest)
    #expect(try cluster(snapshot, "outbound|80|v1|\(Self.host("web"))").loadBalancer.algorithm == .random)
  }

  @Test func `16. outlier detection switches locality failover on`() throws {
    let far = try Self.workload("web", locality: "elsewhere/z/s", node: "n2")
    let name = "outbound|80||\(Self.host("web"))"
    #expect(try cluster(try mesh("", [far]), name).endpoints.allSatisfy { $0.priority == 0 })
    let rule = Self.istio("DestinationRule", "own", "host: web, trafficPolicy: {outlierDetection: {}}")
    #expect(try Set(cluster(try mesh(rule, [far]), name).endpoints.map(\.priority)) == [0, 1])
  }

  @Test func `17. ten percent of fewer than ten hosts is nobody`() throws {
    let rule = Self.istio("DestinationRule", "own", "host: web, trafficPolicy: {outlierDetection: {consecutive5xxErrors: 1}}")
    let outliers = try #require(try cluster(try mesh(rule), "outbound|80||\(Self.host("web"))").outlierDetection)
    for count in [9, 10] {
      let balancer = LoadBalancer(Self.cluster(count, outliers), now: .seconds(0))
      var random = SeededGenerator(seed: 1)
      guard case .endpoint(let ticket) = balancer.pick(PickRequest(), now: .seconds(0), random: &random) else {
        throw Problem("none")
      }
      let cause = balancer.report(.response(status: 500), ticket, now: .seconds(0))
      #expect((cause == nil) == (count < 10))
    }
  }

  private static func cluster(_ count: Int, _ outliers: OutlierPolicy) -> Cluster {
    TrafficTests.cluster((1...UInt64(count)).map { endpoint($0) }, outliers: outliers)
  }

  @Test func `18. a 503 of the application is not retried by default`() throws {
    let snapshot = try mesh("")
    let policy = try route(snapshot, plan(snapshot)).retry
    #expect(policy?.attempts == 2)
    #expect(decision(policy, .response(AttemptResponse(status: 503))) == .giveUp(.conditionNotListed))
    guard case .retry = decision(policy, .connectFailed) else { throw Problem("a failed connection is not tried again") }
  }

  @Test func `19. overflow is never retried`() throws {
    let snapshot = try mesh(Self.http("{retries: {attempts: 5, retryOn: '5xx,reset,connect-failure'}, \(Self.toWeb)}"))
    let overflow = AttemptResponse(status: 503, isOverloaded: LocalReply(.overflow).isOverloaded)
    #expect(decision(try route(snapshot, plan(snapshot)).retry, .response(overflow)) == .giveUp(.markedByUpstream))
  }

  @Test(arguments: ["", ", retryOn: 'connect-failure,refused-stream,unavailable,cancelled,retriable-status-codes'"])
  func `a written retryOn holds for gRPC calls, also with the words of the default`(retryOn: String) throws {
    let snapshot = try mesh(Self.http("{retries: {attempts: 3\(retryOn)}, \(Self.toWeb)}"))
    let unavailable = AttemptOutcome.response(AttemptResponse(status: 200, grpcStatus: 14))
    let result = decision(try route(snapshot, plan(snapshot)).retry, unavailable, .post)
    let isRetried = if case .retry = result { true } else { false }
    #expect(isRetried == !retryOn.isEmpty)
  }

  private func decision(_ policy: RetryPolicy?, _ outcome: AttemptOutcome, _ method: HTTPMethod = .get) -> RetryDecision {
    var random = SeededGenerator(seed: 1)
    var input = RetryInput(policy: policy, outcome: outcome, method: method)
    input.isSent = outcome != .connectFailed
    return RetryDecision(input, random: &random)
  }

  /// Whether a call may enter the workload `web`, from that of a principal or from a stranger; without a request as an opaque
  /// connection.
  private func admits(
    _ policies: String, _ request: TestRequest?, from principal: String? = nil, port: UInt16 = 80
  ) throws -> Bool {
    let snapshot = try mesh(policies)
    let web = try #require(snapshot.localWorkloads.first { snapshot.workloads[$0.workload].app == "web" })
    let peer = try principal.map { PeerIdentity(try SPIFFEID(parsing: "spiffe://\($0)")) }
    let policies = InboundPolicies(web)
    let call = InboundCall(
      request,
      PolicyAttributes(
        peer: peer, sourceAddress: [10, 0, 0, 1], remoteAddress: [], destinationAddress: [], destinationPort: port))
    return policies?.refusal(ofPeer: call) == nil && policies?.refusal(of: call) == nil
  }

  private static func security(_ kind: String, _ spec: String, namespace: String = "default") -> String {
    "{apiVersion: security.istio.io/v1, kind: \(kind), metadata: {name: p, namespace: \(namespace)}, spec: {\(spec)}}\n---\n"
  }
  private static let client = "cluster.local/ns/default/sa/client"

  @Test func `20. PeerAuthentication's port keys are workload ports`() throws {
    let policy = Self.security(
      "PeerAuthentication", "selector: {matchLabels: {app: web}}, mtls: {mode: STRICT}, portLevelMtls: {8080: {mode: DISABLE}}")
    #expect(try !admits(policy, TestRequest()) && admits(policy, TestRequest(), from: Self.client))
    #expect(try admits(policy, TestRequest(), port: 8080))
  }

  @Test func `21. a selector in the root namespace counts for AuthorizationPolicy alone`() throws {
    let selector = "selector: {matchLabels: {app: web}}"
    let none = Self.security("AuthorizationPolicy", selector, namespace: "istio-system")
    #expect(try !admits(none, TestRequest(), from: Self.client))
    let strict = Self.security("PeerAuthentication", "\(selector), mtls: {mode: STRICT}", namespace: "istio-system")
    #expect(try admits(strict, TestRequest()))
  }

  @Test func `22. notPrincipals matches plaintext peers`() throws {
    let policy = Self.security("AuthorizationPolicy", "action: DENY, rules: [{from: [{source: {notPrincipals: ['*']}}]}]")
    #expect(try !admits(policy, TestRequest()) && admits(policy, TestRequest(), from: Self.client))
  }

  @Test func `24. ALLOW with an HTTP attribute never matches TCP`() throws {
    let policy = Self.security(
      "AuthorizationPolicy", "rules: [{to: [{operation: {methods: [GET]}}, {operation: {ports: ['80']}}]}]")
    #expect(try admits(policy, TestRequest()) && !admits(policy, nil))
  }

  @Test func `25. hosts include the port as sent`() throws {
    let policy = Self.security("AuthorizationPolicy", "rules: [{to: [{operation: {hosts: [a.com]}}]}]")
    #expect(try admits(policy, TestRequest(authority: "A.com")) && !admits(policy, TestRequest(authority: "a.com:80")))
    let wide = Self.security("AuthorizationPolicy", "rules: [{to: [{operation: {hosts: ['*.a.com:*']}}]}]")
    #expect(try admits(wide, TestRequest(authority: "b.A.com:80")) && !admits(wide, TestRequest(authority: "b.a.com.org:80")))
  }

  @Test(
    arguments: [
      ("DENY", "hosts: [a.com]", nil), ("DENY", "notHosts: ['*.a.com']", "another host"),
      ("ALLOW", "notHosts: [a.com]", nil), ("ALLOW", "hosts: [a.com]", "another host"),
      ("ALLOW", "hosts: [A.com, 'a.com:*']", nil), ("ALLOW", "hosts: ['a.com*']", nil),
      ("ALLOW", "hosts: [a.com, 'a.com:80']", nil),
    ] as [(String, String, String?)])
  func `a host that is admitted without its ports is a warning, as routes ignore the port`(
    action: String, hosts: String, words: String?
  ) {
    let found = findings("AuthorizationPolicy", "action: \(action), rules: [{to: [{operation: {ports: ['80'], \(hosts)}}]}]")
    #expect(found.map { $0.severity == .warning && $0.reason.contains(words ?? "") } == (words == nil ? [] : [true]))
  }

  @Test func `27. an audience mismatch is 403`() throws {
    let rules = "jwtRules: [{issuer: a, audiences: [shop], jwks: '\(Token.keySet)'}]"
    let policy = Self.security("RequestAuthentication", rules)
    #expect(try status(policy, "Authorization: Bearer \(Token.text(#""iss": "a", "aud": "bank""#))") == 403)
    #expect(try status(policy, "Authorization: Bearer \(Token.text(#""iss": "a", "aud": "shop""#))") == nil)
    #expect(try status(policy, "Authorization: Bearer \(Token.text(#""iss": "b", "aud": "shop""#))") == 401)
  }

  @Test func `28. a missing token passes`() throws {
    let policy = Self.security("RequestAuthentication", "jwtRules: [{issuer: a, jwks: '\(Token.keySet)'}]")
    #expect(try status(policy, "Authorization: Basic YTpi") == nil)
    #expect(try status(policy, "Authorization: Bearer x") == 401)
  }

  @Test func `29. fromHeaders disables the default locations`() throws {
    let policy = Self.security(
      "RequestAuthentication", "jwtRules: [{issuer: a, jwks: '\(Token.keySet)', fromHeaders: [{name: x}]}]")
    #expect(try status(policy, "Authorization: Bearer x") == nil)
    #expect(try status(policy, "X: x") == 401)
  }

  /// What the workload `web` says to a request's token; nil when it has no objection.
  private func status(_ policies: String, _ field: String) throws -> UInt16? {
    let snapshot = try mesh(policies)
    let web = try #require(snapshot.localWorkloads.first { snapshot.workloads[$0.workload].app == "web" })
    return try Token.answer(web, Token.request("GET / HTTP/1.1\r\nHost: web\r\n\(field)\r\n")).refusal?.status
  }

  @Test func `23. DENY with methods would close every TCP connection, which is a warning`() {
    let found = findings("AuthorizationPolicy", "action: DENY, rules: [{to: [{operation: {methods: [GET]}}]}]")
    #expect(found.contains { $0.severity == .warning && $0.reason.contains("TCP") })
  }

  @Test func `26. path templates and * do not mix`() {
    #expect(findings("AuthorizationPolicy", "rules: [{to: [{operation: {paths: ['/a/{*}/b*']}}]}]").hasErrors)
    #expect(!findings("AuthorizationPolicy", "rules: [{to: [{operation: {paths: ['/a/{*}/b']}}]}]").hasErrors)
  }

  private func findings(_ kind: String, _ spec: String) -> [Finding] {
    let text = "{apiVersion: security.istio.io/v1, kind: \(kind), metadata: {name: p, namespace: default}, spec: {\(spec)}}"
    return ChangeSet([ConfigSource(name: "trap.yaml", bytes: bytes(text))]).findings
  }

  @Test func `30. an unknown backend is 500 for the Gateway API and 503 for a VirtualService`() throws {
    let new = try mesh(Self.route("HTTPRoute", "{backendRefs: [{name: nobody, port: 80}]}"))
    #expect(try plan(new).outcome == .noCluster(destination: 0, isGatewayAPI: true))
    let old = try mesh(Self.http("{route: [{destination: {host: nobody}}]}"))
    #expect(try plan(old).outcome == .noCluster(destination: 0, isGatewayAPI: false))
    let subset = try mesh(Self.http("{route: [{destination: {host: reviews, subset: v9}}]}"))
    #expect(try plan(subset).outcome == .noCluster(destination: 0, isGatewayAPI: false))
  }
}

private struct Problem: Error {
  let text: String
  init(_ text: String) { self.text = text }
}

private struct FieldList: HeaderFields {
  var fields: [(name: [UInt8], value: [UInt8])]
  init(_ fields: [(String, String)]) { self.fields = fields.map { (bytes($0.0), bytes($0.1)) } }
  var lines: [String] {
    fields.map { "\(String(decoding: $0.name, as: UTF8.self)): \(String(decoding: $0.value, as: UTF8.self))" }
  }
  mutating func removeHeader(named name: [UInt8]) { fields.removeAll { $0.name == name } }
  mutating func addHeader(named name: [UInt8], value: [UInt8]) { fields.append((name, value)) }
}
