import HTTPCodec
import JOSE
import Networking
import Primitives
import Proxy
import SnapshotModel
import Telemetry
import Testing

/// Tokens of requests, on every way into a workload and at gateways.
@Suite("Tokens", .serialized) struct TokenTests {
  private static let secret = Array("a secret of thirty-two bytes here".utf8)

  /// Signed here, with claims beside the issuer and the end in 2100.
  private static func token(_ claims: String, signedBy key: [UInt8] = secret, keyID: String? = nil) -> String {
    let kid = keyID.map { #","kid":"\#($0)""# } ?? ""
    let parts = [#"{"alg":"HS256"\#(kid)}"#, #"{"iss":"issuer","exp":4102444800,\#(claims)}"#]
    let signed = parts.map { Base64.encode(Array($0.utf8), .url) }.joined(separator: ".")
    return "\(signed).\(Base64.encode(HMACSHA256.authenticate(Array(signed.utf8), key: key), .url))"
  }

  private static func access(_ change: (inout TokenRule) -> Void = { _ in }) -> AccessPolicies {
    let keys: String = Base64.encode(secret, .url)
    var rule = TokenRule(issuer: "issuer", keys: .inline(Array(#"{"keys":[{"kty":"oct","k":"\#(keys)"}]}"#.utf8)))
    change(&rule)
    var access = AccessPolicies()
    access.tokens = [rule]
    return access
  }

  @Test(arguments: WaysInTests.Way.allCases)
  func `a token is wanted on every way into a workload`(by way: WaysInTests.Way) async throws {
    let origin = Origin.text("here")
    let (status, counts) = try await WaysInTests.open(origin, access: Self.access { $0.isRequired = true }, expecting: 1) {
      WaysInTests.ask(way, $0)
    }
    #expect(status == (way == .mirror ? 200 : 401))
    #expect(origin.requests.isEmpty)
    #expect(counts == [WaysInTests.Count(status: "401", flags: "-"): 1])
  }

  @Test func `claims decide, and the application sees what the rule lets it see`() async throws {
    var access = Self.access { $0.claimFields = [.init(name: Array("x-user".utf8), claim: ["sub"])] }
    let principal = AttributeTest(.requestPrincipal, any: [.exact(Array("issuer/jane".utf8))])
    access.requests.allow = AuthorizationRules([
      AuthorizationRule(
        sources: [], operations: [], conditions: [principal], origin: .init(namespace: "default", policy: "jane", rule: 0))
    ])
    let origin = Origin.text("here")
    let (answers, _) = try await WaysInTests.open(origin, access: access, expecting: 6) { ports in
      [ports.own[TestMesh.client], ports.far[TestMesh.client]].flatMap { port in
        let client = TestClient(port: port ?? 0)
        // On one connection: the last one is verified already.
        return [Self.token(#""sub":"joe""#), Self.token(#""sub":"jane""#), Self.token(#""sub":"jane""#)].map {
          client.request("GET /?q HTTP/1.1\r\nHost: reviews\r\nX-User: root\r\nAuthorization: Bearer \($0)\r\n\r\n")?.status
        }
      }
    }
    #expect(answers == [403, 200, 200, 403, 200, 200])
    #expect(origin.requests.count == 4)
    for request in origin.requests {
      let text = request.lowercased()
      #expect(text.contains("\r\nx-user: jane\r\n") && !text.contains("root") && !text.contains("authorization"))
    }
  }

  @Test func `a forged token is refused in words, and by gRPC's own status`() async throws {
    let forged = Self.token(#""sub":"jane""#, signedBy: [1])
    let origin = Origin.text("here")
    let (answers, _) = try await WaysInTests.open(origin, access: Self.access(), expecting: 2) { ports in
      let client = TestClient(port: ports.own[TestMesh.client] ?? 0)
      return [
        "GET /a HTTP/1.1\r\nHost: reviews\r\nAuthorization: Bearer \(forged)\r\n\r\n",
        "POST /a.B/C HTTP/1.1\r\nHost: reviews\r\nContent-Type: application/grpc\r\nContent-Length: 0\r\n"
          + "Authorization: Bearer \(forged)\r\n\r\n",
      ].map { client.request($0) }
    }
    #expect(answers[0]?.status == 401 && answers[0]?.body == Array("Jwt verification fails".utf8))
    #expect(
      answers[0]?.headers.first { $0.name == "www-authenticate" }?.value
        == #"Bearer realm="http://reviews/a", error="invalid_token""#)
    #expect(answers[1]?.headers.first { $0.name == "grpc-status" }?.value == "16")
    #expect(origin.requests.isEmpty)
  }

  @Test func `a gateway verifies tokens and routes by their claims`() async throws {
    let origins = [Origin.text("all"), Origin.text("staff")]
    var mesh = TestMesh()
    mesh.clusters = zip(["reviews", "staff"], origins).map { name, origin in
      mesh.cluster(name, endpoints: [TestMesh.endpoint(origin.port, key: UInt64(origin.port))])
    }
    let isStaff = FieldMatch(
      name: Array("@request.auth.claims.group".utf8), match: .exact(Array("staff".utf8)), claim: ["group"])
    mesh.routes = [
      TestMesh.route(TestMesh.forward((1, 1)), matches: [RouteMatch(headers: [isStaff])]), TestMesh.route(),
    ]
    var gateway = GatewayListener(port: 8000, gateways: ["default/edge"], localWorkload: 0, table: mesh.table(port: 8000))
    gateway.access = Self.access()
    mesh.gateway = gateway
    let (answers, _) = try await mesh.run { port in
      let client = TestClient(port: port)
      let tokens = [#""staff""#, #"["a","staff"]"#, #""b""#].map { Self.token(#""group":\#($0)"#) }
      return ([""] + tokens + ["x"]).map { token -> String? in
        let field = token.isEmpty ? "" : "Authorization: Bearer \(token)\r\n"
        let answer = client.request("GET / HTTP/1.1\r\nHost: reviews\r\n\(field)\r\n")
        return answer.map { String(decoding: $0.body, as: UTF8.self) }
      }
    }
    #expect(answers.dropLast() == ["all", "staff", "staff", "all"])
    #expect(answers.last??.hasPrefix("Jwt is not in the form") == true)
  }

  @Test func `a claim that a gateway writes into a field is logged, and keeps its user at one endpoint`() async throws {
    let origins = (0..<4).map { Origin.text("\($0)") }
    var mesh = TestMesh()
    var cluster = mesh.cluster(
      endpoints: origins.map { TestMesh.endpoint($0.port, key: UInt64($0.port)) })
    cluster.loadBalancer.algorithm = .consistentHash(.header(Array("x-user".utf8)), .ring(minimumSize: 1024))
    mesh.clusters = [cluster]
    var gateway = GatewayListener(port: 8000, gateways: ["default/edge"], localWorkload: 0, table: mesh.table(port: 8000))
    gateway.access = Self.access { $0.claimFields = [.init(name: Array("x-user".utf8), claim: ["sub"])] }
    mesh.gateway = gateway
    let lines = LogLines()
    var options = ProxyOptions()
    options.accessLog = { lines.add($0) }
    options.accessLogFormat = try AccessLogFormat(text: "%REQ(X-USER)%\n")
    let (bodies, _) = try await mesh.run(options) { port in
      let client = TestClient(port: port)
      return (0..<8).map { number -> [UInt8]? in
        // What the client says of itself must not move it.
        client.request(
          "GET / HTTP/1.1\r\nHost: reviews\r\nX-User: \(number)\r\nAuthorization: Bearer \(Self.token(#""sub":"jane""#))\r\n\r\n"
        )?
        .body
      }
    }
    #expect(Set(bodies).count == 1 && bodies.first != .some(nil))
    #expect(lines.text == String(repeating: "jane\n", count: 8))
    withExtendedLifetime(origins) {}
  }

  @Test func `a key that a fetched set lacks is told of, and the next set has it`() async throws {
    let source = TokenRule.KeySource.url("https://keys.example/keys")
    func keySet(_ id: String) throws -> JSONWebKeySet {
      let key: String = Base64.encode(Self.secret, .url)
      return try JSONWebKeySet(
        parsing: Array(#"{"keys":[{"kid":"\#(id)","kty":"oct","k":"\#(key)"}]}"#.utf8), allowsSecrets: true)
    }
    let origin = Origin.text("here")
    var mesh = TestMesh(endpoints: [TestMesh.endpoint(origin.port)])
    var gateway = GatewayListener(port: 8000, gateways: ["default/edge"], localWorkload: 0, table: mesh.table(port: 8000))
    gateway.access = Self.access { $0.keys = source }
    mesh.gateway = gateway
    func state(_ id: String) throws -> ProxyState {
      var state = mesh.state()
      state.keySets = [source: try keySet(id)]
      return state
    }
    let runtime = try ProxyRuntime(workers: 1, serving: state("old"), seed: 7)
    let port = await runtime.publish(try state("old")).listeners.first?.address?.port ?? 0
    let request =
      "GET / HTTP/1.1\r\nHost: reviews\r\nAuthorization: Bearer \(Self.token(#""sub":"jane""#, keyID: "new"))\r\n\r\n"
    func ask() async -> [Int?] {
      await blocking {
        let client = TestClient(port: port)
        return (0..<20).map { _ in client.request(request)?.status }
      }
    }
    #expect(await ask() == Array(repeating: 401, count: 20))
    var missed = runtime.missedKeySets.makeAsyncIterator()
    #expect(await missed.next() == source)
    _ = await runtime.publish(try state("new"))
    #expect(await ask() == Array(repeating: 200, count: 20))
    await runtime.stop()
    withExtendedLifetime(origin) {}
  }
}
