import HTTPCodec
import Primitives
import Proxy
import SnapshotModel
import TestSupport
import Testing

/// Requests that mean what a policy denies, or does not allow, in other words. Each is sent as raw bytes by a workload of the same node, one
/// of another node and a client of the gateway, in both versions of HTTP: all get one verdict, and the application hears of nothing that is
/// denied.
@Suite("Checklist E to H: policies", .serialized) struct PolicyBypassTests {
  struct Probe: Sendable {
    var method = "GET"
    var target = "/"
    var authority = "reviews"
    var fields: [(String, String)] = []
    var isAllowed: Bool

    var http1: String {
      let lines = [("Host", authority)] + fields
      return "\(method) \(target) HTTP/1.1\r\n" + lines.map { "\($0.0): \($0.1)\r\n" }.joined() + "\r\n"
    }
    var http2: [UInt8] {
      RawHTTP2.request(
        [(":method", method), (":scheme", "http"), (":authority", authority), (":path", target)]
          + fields.map { ($0.0.lowercased(), $0.1) })
    }
    static func path(_ target: String, _ isAllowed: Bool) -> Probe { Probe(target: target, isAllowed: isAllowed) }
  }

  private static let edge =
    ConfiguredMesh.object(
      "networking.istio.io/v1", "Gateway", "edge",
      "selector: {app: gateway}, servers: [{port: {number: 8080, name: http, protocol: HTTP}, hosts: ['*']}]")
    + ConfiguredMesh.object(
      "networking.istio.io/v1", "VirtualService", "edge",
      "hosts: ['*'], gateways: [edge], http: [{route: [{destination: {host: reviews}}]}]")

  private static func settings(_ mesh: String) -> String {
    "{apiVersion: v1, kind: ConfigMap, metadata: {name: istio, namespace: istio-system}, data: {mesh: '\(mesh)'}}\n---\n"
  }

  /// Sends each probe by every way and compares the verdicts with what is expected.
  private static func check(_ text: String, _ probes: [Probe]) async throws {
    let origin = Origin.text("here")
    let applications: [ConfiguredMesh.Application] = [
      .client(), .client("far", on: "n2"), .gateway(), .server("reviews", origin),
    ]
    let doors = ["client", "far", "gateway"]
    let wrong = try await ConfiguredMesh.run(edge + text, applications) { mesh -> [String] in
      let ports = [mesh.outbound["client"], mesh.outbound["far"], mesh.gateways[8080]]
      var wrong: [String] = []
      for probe in probes {
        for (door, port) in zip(doors, ports) {
          let status = TestClient(port: port ?? 0).request(probe.http1)?.status
          if status != (probe.isAllowed ? 200 : 403) { wrong.append("\(door): \(status ?? 0) for \(probe.http1)") }
          let wire = Wire.connect(port: port ?? 0)
          wire.send(probe.http2)
          let outcome = RawHTTP2.outcome(wire)
          if (outcome == "200") != probe.isAllowed { wrong.append("\(door), HTTP/2: \(outcome) for \(probe.http1)") }
        }
      }
      return wrong
    }
    #expect(wrong.isEmpty)
    #expect(origin.requests.count == probes.count { $0.isAllowed } * 2 * doors.count)
  }

  private static let noAdmin = ConfiguredMesh.policy(
    "admin", "action: DENY, rules: [{to: [{operation: {paths: [/admin, /admin/*]}}]}]", of: "reviews")
  private static let onlyOpen = ConfiguredMesh.policy(
    "open", "rules: [{to: [{operation: {paths: [/open, /open/*]}}]}]", of: "reviews")

  @Test func `E1, E3, E4: a path is one, however it is written`() async throws {
    try await Self.check(
      Self.noAdmin,
      [
        .path("/admin", false), .path("/./admin", false), .path("/x/../admin", false), .path("/%2e%2E/admin", false),
        .path("/x/.%2e/admin", false), .path("/%61dmin", false), .path("/x\\..\\admin", false), .path("/admin\\x", false),
        .path("/admin?x", false), .path("/admin/", false), .path("/admin/..;/x", false), .path("/admin/x?y=/../z", false),
        .path("/admin;x=y", false), .path("/..;/admin", false), .path("/ADMIN", false), .path("/admin%2fx", false),
        .path("//admin/x", false), .path("/", true), .path("/x/a%2Fb;c", true), .path("/x?/admin", true),
        .path("/admin/../x", true),
      ])
    try await Self.check(
      Self.onlyOpen,
      [
        .path("/open", true), .path("/%6Fpen/x", true), .path("/open/../admin", false), .path("/open/%2e%2e/admin", false),
        .path("/open\\..\\admin", false), .path("/openx", false), .path("/x?/open", false), .path("/Open", false),
        .path("/open/..%2fadmin", false), .path("/open/..;/admin", false), .path("/open/group%2Fproject", true),
      ])
  }

  @Test func `E1: slashes are merged and decoded before a policy sees them, where the mesh says so`() async throws {
    try await Self.check(
      Self.settings("pathNormalization: {normalization: MERGE_SLASHES}") + Self.noAdmin,
      [.path("//admin", false), .path("/x/..//admin", false), .path("///admin///x", false), .path("/x%2f..%2fadmin", false)])
    try await Self.check(
      Self.settings("pathNormalization: {normalization: DECODE_AND_MERGE_SLASHES}") + Self.noAdmin,
      [.path("/%2Fadmin", false), .path("/x%2f..%2fadmin", false), .path("/admin%5cx", false), .path("/x%5C..%5Cadmin", false)])
  }

  @Test func `E5: a host is one in any case, with a dot at its end and with any port`() async throws {
    func probe(_ authority: String, _ isAllowed: Bool) -> Probe { Probe(authority: authority, isAllowed: isAllowed) }
    func deny(_ hosts: String) -> String {
      ConfiguredMesh.policy("hosts", "action: DENY, rules: [{to: [{operation: {hosts: [\(hosts)]}}]}]", of: "reviews")
    }
    try await Self.check(
      deny("reviews"),
      [
        probe("reviews", false), probe("REVIEWS", false), probe("Reviews.", false), probe("reviews:80", false),
        probe("reviews.default", true),
      ])
    try await Self.check(
      deny("'reviews:*', 'reviews.default*'"),
      [
        probe("reviews:80", false), probe("REVIEWS.:80", false), probe("reviews.DEFAULT", false),
        probe("reviews.default.:80", false),
        probe("reviews", false),
      ])
  }

  @Test func `E6, E7: a field that is sent several times, or as a list, hides none of its values`() async throws {
    func probe(_ values: [String], _ isAllowed: Bool) -> Probe {
      Probe(fields: values.map { ("X-Role", $0) }, isAllowed: isAllowed)
    }
    func rule(_ condition: String, _ action: String) -> String {
      ConfiguredMesh.policy(
        "roles", "action: \(action), rules: [{when: [{key: 'request.headers[x-role]', \(condition)}]}]", of: "reviews")
    }
    try await Self.check(
      rule("values: [guest]", "DENY"),
      [
        probe(["guest"], false), probe(["user", "guest"], false), probe(["guest", "user"], false), probe(["user,guest"], false),
        probe(["user , guest"], false), probe([], true), probe(["user"], true), probe(["guests"], true),
      ])
    try await Self.check(
      rule("values: [user]", "ALLOW"),
      [
        probe(["user"], true), probe(["user", "guest"], false), probe(["guest", "user"], false), probe(["user,guest"], false),
        probe([], false),
      ])
    try await Self.check(
      rule("notValues: [guest]", "ALLOW"),
      [
        probe(["guest"], false), probe(["user", "guest"], false), probe(["user, guest"], false), probe(["user"], true),
        probe([], true),
      ])
    try await Self.check(
      rule("notValues: [user]", "DENY"), [probe(["user"], true), probe(["us\u{E9}r"], false), probe([], false)])
  }

  @Test func `E9, E10: segments of a template and names of accounts are taken as they are`() async throws {
    try await Self.check(
      ConfiguredMesh.policy("pay", "action: DENY, rules: [{to: [{operation: {paths: ['/shop/{*}/pay']}}]}]", of: "reviews"),
      [
        .path("/shop/x/pay", false), .path("/shop/x%2Fy/pay", false), .path("/shop/./x/pay", false),
        .path("/shop/x/y/pay", true),
        .path("/shop/pay", true),
      ])
    let account = ConfiguredMesh.policy(
      "accounts", "action: DENY, rules: [{from: [{source: {serviceAccounts: [cl.ent, fa]}}]}]", of: "reviews")
    try await Self.check(account, [.path("/", true)])
  }

  @Test func `E13, H1, H2: nobody says himself who he is or where he comes from`() async throws {
    let identity = "By=spiffe://cluster.local/ns/default/sa/reviews;URI=spiffe://cluster.local/ns/default/sa/boss"
    let claims: [(String, String)] = [
      ("X-Forwarded-Client-Cert", identity), ("X-Forwarded-For", "192.0.2.7"), ("X-Real-IP", "192.0.2.7"),
      ("X-Envoy-External-Address", "192.0.2.7"), ("X-Mesh-Source", "default/boss@n1"), ("Forwarded", "for=192.0.2.7"),
    ]
    for source in ["principals: [cluster.local/ns/default/sa/boss]", "remoteIpBlocks: [192.0.2.7]", "ipBlocks: [192.0.2.7]"] {
      try await Self.check(
        ConfiguredMesh.policy("boss", "rules: [{from: [{source: {\(source)}}]}]", of: "reviews"),
        [Probe(fields: claims, isAllowed: false), Probe(isAllowed: false)])
    }
    // Whoever has no token has none of another's.
    try await Self.check(
      ConfiguredMesh.policy(
        "strangers", "action: DENY, rules: [{from: [{source: {notRequestPrincipals: ['*']}}]}]", of: "reviews"),
      [Probe(fields: [("Authorization", "Bearer a.b.c")], isAllowed: false), Probe(isAllowed: false)])
  }

  @Test func `E16: OPTIONS star has no path that is allowed`() async throws {
    let wanted = [(Self.onlyOpen, 403), (Self.noAdmin, 200)]
    for (policy, status) in wanted {
      let statuses = try await ConfiguredMesh.run(
        policy, [.client(), .client("far", on: "n2"), .server("reviews", Origin.text("here"))]
      ) {
        mesh in ["client", "far"].map { mesh.ask($0, "OPTIONS * HTTP/1.1\r\nHost: reviews\r\n") }
      }
      #expect(statuses == [status, status])
    }
  }

  @Test func `E17: a policy sees what routes have made of a request, also of its copy and its second try`() async throws {
    let (origin, other) = (Origin.text("here"), Origin.serving { _ in HTTPResponse(status: 503, text: "") })
    let rules = ConfiguredMesh.object(
      "networking.istio.io/v1", "VirtualService", "reviews",
      """
      hosts: [reviews, other], http: [\
      {match: [{uri: {exact: /rewritten}}], rewrite: {uri: /admin}, route: [{destination: {host: reviews}}]}, \
      {match: [{uri: {exact: /admin}}], rewrite: {uri: /x}, route: [{destination: {host: reviews}}]}, \
      {match: [{uri: {prefix: /}, authority: {exact: other}}], mirror: {host: reviews}, route: [{destination: {host: other}}], \
      retries: {attempts: 2, retryOn: 5xx}}, {route: [{destination: {host: reviews}}]}]
      """)
    let statuses = try await ConfiguredMesh.run(
      rules + Self.noAdmin, [.client(), .server("reviews", origin), .server("other", other)]
    ) { mesh in
      // The last one is mirrored with the path that is denied; a copy that is allowed shows that copies were sent.
      let found = ["reviews/rewritten", "reviews/admin", "other/admin/x", "other/copied"].map { mesh.ask("client", $0) }
      _ = try? eventually("the copy") { origin.requests.count == 2 }
      return found
    }
    #expect(statuses == [403, 200, 503, 503])
    #expect(Set(origin.requests.map { $0.split(separator: " ")[1] }) == ["/x", "/copied"])
  }

  @Test func `an upgrade is judged as the request that asks for it, in either version`() async throws {
    let origin = Origin.text("no socket here")
    let outcomes = try await ConfiguredMesh.run(
      ConfiguredMesh.policy(
        "chat", "action: DENY, rules: [{to: [{operation: {methods: [GET], paths: [/chat]}}]}]", of: "reviews"),
      [.client(), .client("far", on: "n2"), .server("reviews", origin)]
    ) { mesh -> [String] in
      ["client", "far"].flatMap { name -> [String] in
        let port = mesh.outbound[name] ?? 0
        let status = TestClient(port: port).request(
          "GET /chat HTTP/1.1\r\nHost: reviews\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n"
            + "Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n")?.status
        let wire = Wire.connect(port: port)
        wire.send(
          RawHTTP2.request(
            [
              (":method", "CONNECT"), (":protocol", "websocket"), (":scheme", "http"), (":authority", "reviews"),
              (":path", "/chat"), ("sec-websocket-version", "13"),
            ], ends: false))
        return ["\(status ?? 0)", RawHTTP2.outcome(wire)]
      }
    }
    #expect(outcomes == ["403", "other", "403", "other"])
    #expect(origin.requests.isEmpty)
  }

  @Test func `E12, E21, E22: what asks for a request closes an opaque connection, before a byte of it`() async throws {
    let actions = [
      "action: DENY, rules: [{to: [{operation: {methods: [GET]}}]}]", "rules: [{to: [{operation: {methods: [GET]}}]}]",
    ]
    for rules in actions {
      let origin = Origin.echo()
      let applications: [ConfiguredMesh.Application] = [.client(), .client("far", on: "n2"), .server("db", origin, .tcp)]
      let answers = try await ConfiguredMesh.run(ConfiguredMesh.policy("db", rules, of: "db"), applications) { mesh in
        ["client", "far"].map { name -> String in
          let wire = Wire.connect(port: mesh.outbound[name] ?? 0)
          wire.send("CONNECT db:3306 HTTP/1.1\r\nHost: db:3306\r\n\r\nGET / HTTP/1.1\r\nHost: db\r\n\r\n")
          return wire.receiveAll()
        }
      }
      #expect(!answers.contains { $0.contains("GET /") })
      #expect(origin.connections == 0)
    }
  }

  @Test func `requests inside a CONNECT are judged one by one`() async throws {
    let statuses = try await ConfiguredMesh.run(
      Self.noAdmin, [.client(), .client("far", on: "n2"), .server("reviews", Origin.text("here"))]
    ) { mesh in
      ["client", "far"].flatMap { name -> [Int?] in
        let wire = Wire.connect(port: mesh.outbound[name] ?? 0)
        wire.send("CONNECT reviews:80 HTTP/1.1\r\nHost: reviews:80\r\n\r\n")
        guard wire.receive(until: "\r\n\r\n").contains(" 200 ") else { return [nil] }
        let client = TestClient(wire)
        return ["/x", "/admin", "/x/../admin"].map { client.request("GET \($0) HTTP/1.1\r\nHost: reviews\r\n\r\n")?.status }
      }
    }
    #expect(statuses == [200, 403, 403, 200, 403, 403])
  }
}
