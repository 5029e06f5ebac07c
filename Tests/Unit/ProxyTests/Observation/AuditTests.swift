import HTTPCodec
import Networking
import Primitives
import Proxy
import SnapshotModel
import TestSupport
import Testing

/// What is written into the audit log, by every way into a workload.
@Suite("Audit", .serialized) struct AuditTests {
  private static func rules(_ name: String, _ tests: AttributeTest...) -> AuthorizationRules {
    AuthorizationRules([
      AuthorizationRule(
        sources: [], operations: [], conditions: tests, origin: .init(namespace: "default", policy: name, rule: 0))
    ])
  }

  private static func access(_ change: (inout AuthorizationPolicies) -> Void) -> AccessPolicies {
    var access = AccessPolicies()
    change(&access.requests)
    change(&access.connections)
    return access
  }

  private static func options(_ lines: LogLines) -> ProxyOptions {
    var options = ProxyOptions()
    options.auditLog = { lines.add($0) }
    return options
  }

  private static func read(_ lines: LogLines) throws -> [JSONValue] {
    try lines.text.split(separator: "\n").map {
      try JSONValue(parsing: Array($0.utf8), limits: JSONValue.Limits(bytes: 1 << 16, depth: 4, values: 100))
    }
  }

  @Test(arguments: WaysInTests.Way.allCases)
  func `a request that a policy wants to have written makes one line, and passes`(by way: WaysInTests.Way) async throws {
    let origin = Origin.text("here")
    let lines = LogLines()
    let access = Self.access { $0.audit = Self.rules("watch") }
    let (status, _) = try await WaysInTests.open(origin, access: access, options: Self.options(lines), expecting: 1) {
      WaysInTests.ask(way, $0)
    }
    #expect(status == 200 && origin.requests.count == 1)
    let found = try Self.read(lines)
    #expect(found.count == 1, "\(lines.text)")
    let line = try #require(found.first)
    #expect(line["event"]?.string == "request" && line["decision"]?.string == "allowed")
    #expect(line["audit_policy"]?.string == "default/watch" && line["audit_rule"]?.unsigned == 0 && line["policy"] == nil)
    #expect(line["source_principal"]?.string == (way == .sidecar ? nil : "cluster.local/ns/default/sa/client"))
    #expect(line["destination_workload"]?.string == "reviews-v1" && line["method"]?.string == "GET")
    #expect(line["path"]?.string?.hasPrefix("/") == true && line["request_id"] != nil)
  }

  @Test(arguments: WaysInTests.OpaqueWay.allCases)
  func `a connection that is refused makes one line with the reason`(by way: WaysInTests.OpaqueWay) async throws {
    let origin = Origin.echo()
    let lines = LogLines()
    let access = Self.access { $0.deny = Self.rules("nobody") }
    let (isReached, _) = try await WaysInTests.open(origin, .tcp, access: access, options: Self.options(lines), expecting: 1) {
      WaysInTests.reaches(way, $0)
    }
    #expect(!isReached)
    let found = try Self.read(lines)
    #expect(found.count == 1, "\(lines.text)")
    #expect(found.first?["event"]?.string == "connection" && found.first?["decision"]?.string == "denied")
    #expect(found.first?["action"]?.string == "DENY" && found.first?["policy"]?.string == "default/nobody")
  }

  @Test(arguments: [WaysInTests.Way.outbound, .gateway, .mesh])
  func `what an authorizer refuses is written with the policy that asks it`(by way: WaysInTests.Way) async throws {
    let origin = Origin.text("here")
    let authorizer = Origin.authorizer { _ in .deny() }
    let lines = LogLines()
    let access = Self.access {
      $0.external = [
        ExternalAuthorization(
          provider: "asked", authorizer: ExternalAuthorizer(service: AuthorizerTests.service, form: .grpc),
          rules: Self.rules("ask"))
      ]
    }
    let (status, _) = try await WaysInTests.open(
      origin, access: access, options: Self.options(lines), authorizer: authorizer.port, expecting: 1
    ) { WaysInTests.ask(way, $0) }
    #expect(status == 403 && origin.requests.isEmpty)
    let found = try Self.read(lines)
    #expect(found.count == 1, "\(lines.text)")
    #expect(found.first?["action"]?.string == "CUSTOM" && found.first?["policy"]?.string == "default/ask")
    #expect(found.first?["method"]?.string == "GET")
  }

  /// The client's own text, a call that nobody allows, and a connection that ends because of a change.
  @Test func `what is refused is written with who asked for what, without the query`() async throws {
    let origin = Origin.text("here")
    let lines = LogLines()
    let access = Self.access { $0.allow = AuthorizationRules([]) }
    let (status, _) = try await WaysInTests.open(origin, access: access, options: Self.options(lines), expecting: 1) { ports in
      TestClient(port: ports.own[TestMesh.client] ?? 0).request(
        "GET /a%22b?token=secret HTTP/1.1\r\nHost: reviews\r\nX-Request-Id: \"}\r\n\r\n")?.status
    }
    #expect(status == 403 && !lines.text.contains("secret"))
    let line = try #require(try Self.read(lines).first)
    #expect(line["action"]?.string == "ALLOW" && line["policy"] == nil)
    #expect(line["path"]?.string == "/a%22b" && line["request_id"]?.string == "\"}" && line["authority"]?.string == "reviews")
  }

  @Test func `a connection that a change ends is written, too`() async throws {
    let origin = Origin.echo()
    let lines = LogLines()
    func state(_ access: AccessPolicies) -> ProxyState {
      var state = WaysInTests.node(origin.port, .tcp, access: access, bystander: origin.port)
      state.options = Self.options(lines)
      return state
    }
    let runtime = try ProxyRuntime(workers: 1, serving: state(AccessPolicies()), seed: 7)
    let port = await runtime.publish(state(AccessPolicies())).address(of: TestMesh.forward)?.port ?? 0
    let wire = Wire.connect(port: port)
    let answer = await blocking {
      wire.send("hello.")
      return wire.receive(until: "hello.")
    }
    #expect(answer == "hello." && lines.text.isEmpty)
    _ = await runtime.publish(state(Self.access { $0.deny = Self.rules("nobody") }))
    try await eventually("the end of the connection to be written") { lines.text.contains("default/nobody") }
    #expect(try Self.read(lines).count == 1)
    await runtime.stop()
  }

  @Test func `a flood of refused calls leaves few lines, and one that says how many are missing`() async throws {
    let origin = Origin.text("here")
    let lines = LogLines()
    var state = WaysInTests.node(
      origin.port, .http, access: Self.access { $0.deny = Self.rules("nobody") }, bystander: origin.port)
    state.options = Self.options(lines)
    let runtime = try ProxyRuntime(workers: 1, serving: state, seed: 7)
    let port = await runtime.publish(state).address(of: TestMesh.client)?.port ?? 0
    let asked = 1000
    let refused = await blocking {
      let client = TestClient(port: port)
      return (0..<asked).count { _ in client.request("GET / HTTP/1.1\r\nHost: reviews\r\n\r\n")?.status == 403 }
    }
    #expect(refused == asked)
    try await eventually("all refused calls to be written or counted") {
      let found = try Self.read(lines)
      let missing = found.reduce(0) { $0 + ($1["event"]?.string == "left-out" ? $1["denied"]?.unsigned ?? 0 : 0) }
      return missing > 0 && found.count { $0["event"]?.string == "request" } + Int(missing) == asked
    }
    await runtime.stop()
  }
}
