import MeshCompiler
import MeshObjects
import Primitives
import SnapshotModel
import Telemetry
import TestSupport
import Testing

@testable import Inspection
@testable import Traffic

/// Policies that are made from calls, and calls that are held against policies.
@Suite struct PolicySuggestionTests {
  private static func principal(_ account: String) -> String { "spiffe://cluster.local/ns/default/sa/\(account)" }

  private static func call(
    _ caller: String, _ method: String = "GET", _ path: String = "/details/{*}", to workload: String = "details",
    protocol: String = "http", count: UInt64 = 1, refused: UInt64 = 0, gateways: [String]? = nil
  ) -> RecordedCall {
    RecordedCall(
      from: caller.isEmpty ? "" : principal(caller), to: ("default", "\(workload)-v1", workload), gateways: gateways,
      port: 9080,
      protocol: `protocol`, method: method, path: path, host: "\(workload):9080", count: count, refused: refused,
      last: 1_800_000_000_000)
  }

  private static func suggestion(_ calls: [RecordedCall]) -> PolicySuggestion {
    PolicySuggestion(calls) { $0.app.isEmpty ? nil : ["app": $0.app] }
  }

  // MARK: Suggestions

  @Test func `members of one service may make any call at any port`() throws {
    let calls = [Self.call("details", "POST", "/raft"), Self.call("productpage")]
    let it = PolicySuggestion(calls) {
      ["app": $0.app]
    } isAmongMembers: {
      $0.caller == Self.principal("details")
    }
    let rules = try #require(it.policies.first?.rules)
    #expect(rules.map(\.principals) == ["productpage", "details"].map { ["cluster.local/ns/default/sa/\($0)"] })
    #expect(rules[1].operations.isEmpty && it.yaml([], isDryRun: false).hasSuffix("/sa/details]\n"))
  }

  @Test func `the data ports of FTP are not listed`() {
    var calls = Array(repeating: Self.call("backup", "", "", protocol: "tcp"), count: 3)
    (calls[0].port, calls[1].port, calls[2].port) = (21, 40_001, 40_077)
    let text = PolicySuggestion(calls, declaredPorts: ["default/details-v1": [21, 9000]]) { ["app": $0.app] }.yaml([])
    #expect(text.contains(#" ports: ["21"]"#) && text.contains(#"notPorts: ["21", "9000"]"#) && !text.contains("400"))
  }

  @Test func `callers that do the same share a rule`() {
    let it = Self.suggestion([
      Self.call("productpage", count: 3), Self.call("reviews", count: 2), Self.call("admin", "DELETE"),
      Self.call("admin", "DELETE", "/cache"), Self.call("", "GET", "/health"),
    ])
    let expected = """
      # a remark
      apiVersion: security.istio.io/v1
      kind: AuthorizationPolicy
      metadata:
        name: details-callers
        namespace: default
      spec:
        selector:
          matchLabels:
            app: details
        action: ALLOW
        rules:
        # 5 calls, the last at 2027-01-15T08:00:00Z
        - from:
          - source:
              principals: [cluster.local/ns/default/sa/productpage, cluster.local/ns/default/sa/reviews]
          to:
          - operation:
              ports: ["9080"]
              methods: ["GET"]
              paths: ["/details/{*}"]
        # 2 calls, the last at 2027-01-15T08:00:00Z
        - from:
          - source:
              principals: [cluster.local/ns/default/sa/admin]
          to:
          - operation:
              ports: ["9080"]
              methods: ["DELETE"]
              paths: ["/cache", "/details/{*}"]
        # 1 call, the last at 2027-01-15T08:00:00Z
        - from:
          - source:
              notPrincipals: ["*"]
          to:
          - operation:
              ports: ["9080"]
              methods: ["GET"]
              paths: ["/health"]

      """
    #expect(it.yaml(["a remark"]) == expected)
  }

  @Test func `refused calls and gateways make no rules, nor do workloads without labels`() {
    var unlabelled = Self.call("productpage", to: "odd")
    unlabelled.app = ""
    let it = Self.suggestion([
      Self.call("evil", count: 4, refused: 4), Self.call("", to: "gateway", count: 7, gateways: ["default/entrance"]),
      unlabelled,
    ])
    #expect(it.policies.isEmpty && it.callsAtGateways == 7 && it.unselectable == ["default/odd-v1": 1])
  }

  @Test func `what another path covers is left out`() {
    let it = Self.suggestion([
      Self.call("a", "GET", "/x/{*}"), Self.call("a", "GET", "/x/y"), Self.call("a", "POST", "/x/z"),
      Self.call("a", "GET", "/x/{*}.png"), Self.call("b", "", "/{**}"), Self.call("b", "GET", "/x"),
    ])
    let operations = it.policies.flatMap(\.rules).map(\.operations)
    #expect(
      Set(operations) == [
        [.init(port: 9080, methods: ["GET"], paths: ["/x/{*}"]), .init(port: 9080, methods: ["POST"], paths: ["/x/z"])],
        [.init(port: 9080, paths: ["/{**}"])],
      ])
  }

  // MARK: Everything that was seen

  private struct Seen {
    var caller: Int
    var request: TestRequest?
    var workload: Int
  }

  private static let callers = ["productpage", "reviews", "batch", ""]
  private static let workloads = ["details", "ratings"]

  private static func compiler() throws -> SnapshotCompiler {
    let node = try NodeName("n1")
    var compiler = SnapshotCompiler(
      settings: MeshSettings(
        cluster: "test", trustDomain: "cluster.local", localNode: node, localAddress: "127.0.0.1",
        localLocality: Locality(parsing: "")))
    for app in workloads {
      compiler.put(
        WorkloadRecord(
          node: node, name: "\(app)-v1", namespace: "default", service: app, serviceAccount: app, labels: ["app": app],
          address: "127.0.0.1", meshAddress: "127.0.0.1", meshPort: 15008,
          ports: [.init(name: "http", servicePort: nil, port: 9080, protocol: .http)], locality: Locality(parsing: ""),
          health: .healthy))
    }
    return compiler
  }

  private static func facts(_ caller: Int) -> PolicyAttributes {
    let id = callers[caller].isEmpty ? nil : try? SPIFFEID(parsing: principal(callers[caller]))
    return PolicyAttributes(
      peer: id.map { PeerIdentity($0) }, sourceAddress: [], remoteAddress: [], destinationAddress: [], destinationPort: 9080)
  }

  private static func draw(_ random: inout SeededGenerator) -> Seen {
    let words = ["reviews", "v1", "7", "img.png", "2024.png", "a%20b", "", "ann@x.org", "*", "{x}", "\"", "on", "g%2Fp", ";x"]
    let path =
      "/"
      + (0..<Int.random(in: 0...10, using: &random)).compactMap { _ in words.randomElement(using: &random) }.joined(
        separator: "/")
    let method = ["GET", "POST", "OPTIONS"].randomElement(using: &random) ?? ""
    return Seen(
      caller: Int.random(in: 0..<callers.count, using: &random),
      request: Int.random(in: 0..<8, using: &random) == 0 ? nil : TestRequest(method, path, authority: "x:80"),
      workload: Int.random(in: 0..<workloads.count, using: &random))
  }

  /// From the calls over the record, the suggestion, its YAML, the checks of `apply` and the compiler to the decision.
  @Test(arguments: sampled(1...UInt64(6))) func `what is suggested admits every call that was seen`(seed: UInt64) throws {
    var random = SeededGenerator(seed: seed)
    var metrics = RequestMetrics()
    var record = CallRecord(seed: seed)
    let all = (0..<[3, 40, 600][Int(seed % 3)]).map { _ in Self.draw(&random) }
    for seen in all {
      let caller = Self.callers[seen.caller]
      let source = WorkloadLabels(workload: caller, namespace: "", principal: caller.isEmpty ? "" : Self.principal(caller))
      let app = Self.workloads[seen.workload]
      let flow = metrics.flow(
        FlowLabels(
          reporter: .destination, source: source,
          destination: WorkloadLabels(workload: "\(app)-v1", namespace: "default", app: app),
          service: .unknown))
      let request = seen.request ?? TestRequest("", "", authority: "")
      request.withBytes { bytes in
        record.note(
          CallRecord.Entrance(flow, port: 9080, seen.request == nil ? .tcp : .http), isRefused: false, at: .zero,
          method: bytes.extracting(request.methodName), path: bytes.extracting(request.path),
          host: bytes.extracting(request.authority))
      }
    }
    let calls = record.report(metrics.reading.flowLabels, now: .zero, milliseconds: 0).calls
    let text = Self.suggestion(calls).yaml([])
    let changes = ChangeSet([ConfigSource(name: "suggested.yaml", text: text)])
    #expect(changes.findings.isEmpty, "\(changes.findings) \(text)")
    let preview = try Self.compiler().accessPreview(with: changes.objects.map { StoredObject($0, created: 1) })

    for seen in all {
      let access = try #require(preview.policies(for: Self.call("", to: Self.workloads[seen.workload])).first)
      let policies = seen.request == nil ? access.connections : access.requests
      #expect(policies.allow != nil)
      #expect(Authorizer(policies).decide(Self.facts(seen.caller), seen.request).isAllowed, "\(seen) \(text)")
    }
    for call in calls {
      let access = try #require(preview.policies(for: call).first)
      #expect(PolicyCheck(access).answer(to: call) == .allowed, "\(call) \(text)")
      // Somebody else who asks for the same is refused.
      var other = call
      other.caller = Self.principal("stranger")
      guard case .refused = PolicyCheck(access).answer(to: other) else {
        Issue.record("a stranger is let in: \(call) \(text)")
        continue
      }
    }
  }

  // MARK: Checks

  private static func answer(_ rules: String, _ call: RecordedCall) throws -> PolicyCheck.Answer {
    let text = """
      {apiVersion: security.istio.io/v1, kind: AuthorizationPolicy, \
      metadata: {name: p, namespace: default, annotations: {"istio.io/dry-run": "true"}}, spec: {\(rules)}}
      """
    let changes = ChangeSet([ConfigSource(name: "p.yaml", text: text)])
    #expect(!changes.hasErrors, "\(changes.findings)")
    let preview = try compiler().accessPreview(with: changes.objects.map { StoredObject($0, created: 1) })
    return PolicyCheck.answer(to: call, by: preview.policies(for: call))
  }

  @Test(arguments: [
    ("", PolicyCheck.Answer.refused(by: "its ALLOW policies have no rule")), ("rules: [{}]", .allowed),
    (
      "rules: [{to: [{operation: {methods: [POST]}}]}]",
      .refused(by: "rules[0] of default/p would allow it if the method were POST")
    ),
    ("action: DENY, rules: [{to: [{operation: {paths: ['/details/*']}}]}]", .refused(by: "rules[0] of default/p denies it")),
    ("rules: [{to: [{operation: {paths: ['/details/7']}}]}]", .open(because: "it depends on the path")),
    ("rules: [{to: [{operation: {paths: ['/details/{*}']}}]}]", .allowed),
    ("rules: [{to: [{operation: {paths: ['/details/7', '/details/*']}}]}]", .allowed),
    ("rules: [{when: [{key: 'request.headers[x-key]', values: [a]}]}]", .open(because: "it depends on the header x-key")),
    (
      "action: DENY, rules: [{when: [{key: 'request.auth.claims[role]', values: [a]}]}]",
      .open(because: "it depends on the token's claim role")
    ),
    (
      "rules: [{from: [{source: {principals: ['*/sa/other']}}], when: [{key: 'request.headers[x-key]', values: [a]}]}]",
      .refused(by: "rules[0] of default/p would allow it if the caller were */sa/other")
    ),
  ])
  func `a recorded call is allowed, refused, or left open`(rules: String, answer: PolicyCheck.Answer) throws {
    #expect(try Self.answer(rules, Self.call("productpage")) == answer)
  }

  @Test func `callers without identity are refused where mutual TLS is demanded`() throws {
    var access = AccessPolicies()
    access.mutualTLS.isStrict = true
    guard case .refused = PolicyCheck(access).answer(to: Self.call("")) else {
      Issue.record("let in")
      return
    }
    #expect(PolicyCheck(access).answer(to: Self.call("productpage")) == .allowed)
    #expect(PolicyCheck(access).answer(to: Self.call("", gateways: ["default/entrance"])) == .allowed)
  }
}
