import HTTP2
import HTTPCodec
import Networking
import Primitives
import Proxy
import SnapshotModel
import Synchronization
import TestSupport
import Testing

/// Calls about which an authorizer outside the proxy is asked.
@Suite("External authorizers", .serialized) struct AuthorizerTests {
  static let service = CalledService(host: "authorizer.default.svc.cluster.local", port: 9000)

  /// It has been there.
  static let gone = CalledService(host: "gone.default.svc.cluster.local", port: 9000)

  static func cluster(_ port: UInt16, _ mesh: TestMesh) -> Cluster {
    var cluster = mesh.cluster("authorizer", endpoints: [TestMesh.endpoint(port, key: 9)])
    cluster.service = nil
    return cluster
  }

  /// Asks about every call, or only those to some path.
  static func access(
    _ authorizers: [(path: String?, ExternalAuthorizer)], deny: [AuthorizationRule] = []
  ) -> AccessPolicies {
    var access = AccessPolicies()
    for (number, (path, authorizer)) in authorizers.enumerated() {
      let tests = path.map { [AttributeTest(.path, any: [.exact(Array($0.utf8))])] } ?? []
      let rule = AuthorizationRule(
        sources: [], operations: [], conditions: tests, origin: .init(namespace: "default", policy: "ask\(number)", rule: 0))
      let external = ExternalAuthorization(provider: "p\(number)", authorizer: authorizer, rules: AuthorizationRules([rule]))
      access.requests.external.append(external)
      if path == nil, authorizer.form == .grpc { access.connections.external.append(external) }
    }
    if !deny.isEmpty { access.requests.deny = AuthorizationRules(deny) }
    return access
  }

  private static func grpc(_ change: (inout ExternalAuthorizer) -> Void = { _ in }) -> ExternalAuthorizer {
    var authorizer = ExternalAuthorizer(service: service, form: .grpc)
    change(&authorizer)
    return authorizer
  }

  // MARK: Every way

  @Test(arguments: WaysInTests.Way.allCases)
  func `an authorizer decides about requests, whatever way they come`(by way: WaysInTests.Way) async throws {
    for allows in [true, false] {
      let origin = Origin.text("here")
      let authorizer = Origin.authorizer { _ in
        allows ? .allow([("x-user", "jane", nil)]) : .deny(status: 401, body: "who are you?")
      }
      let (status, counts) = try await WaysInTests.open(
        origin, access: Self.access([(nil, Self.grpc())]), authorizer: authorizer.port, expecting: 1
      ) { WaysInTests.ask(way, $0) }
      #expect(status == (allows || way == .mirror ? 200 : 401))
      #expect(origin.requests.count == (allows ? 1 : 0))
      #expect(origin.requests.allSatisfy { $0.contains("x-user: jane\r\n") })
      #expect(authorizer.requests.count == 1)
      #expect(counts == [WaysInTests.Count(status: allows ? "200" : "401", flags: allows ? "-" : "UAEX"): 1])
    }
  }

  @Test(arguments: WaysInTests.OpaqueWay.allCases)
  func `the same holds for opaque connections`(by way: WaysInTests.OpaqueWay) async throws {
    for allows in [true, false] {
      let origin = Origin.echo()
      let authorizer = Origin.authorizer { asked in asked.hasRequest || !allows ? .deny() : .allow }
      let (isReached, counts) = try await WaysInTests.open(
        origin, .tcp, access: Self.access([(nil, Self.grpc())]), authorizer: authorizer.port, expecting: 1
      ) { WaysInTests.reaches(way, $0) }
      #expect(isReached == allows)
      #expect(origin.connections == (allows ? 1 : 0))
      #expect(counts.values.reduce(0, +) == 1)
    }
  }

  // MARK: Effects

  /// One request from a workload of the same node.
  private static func ask(
    _ authorizer: Origin?, _ access: AccessPolicies, _ requests: [String], options: ProxyOptions = ProxyOptions()
  ) async throws -> (answers: [HTTPResponse?], received: [String]) {
    let origin = Origin.serving { _ in HTTPResponse(status: 200, headers: [HTTPField("x-old", "1")], body: Array("here".utf8)) }
    let (answers, _) = try await WaysInTests.open(
      origin, access: access, options: options, authorizer: authorizer?.port ?? closedPort(), expecting: requests.count
    ) { ports in requests.map { TestClient(port: ports.own[TestMesh.client] ?? 0).request($0) } }
    return (answers, origin.requests)
  }

  private static func get(_ target: String = "/", _ fields: String = "") -> String {
    "GET \(target) HTTP/1.1\r\nHost: reviews\r\n\(fields)\r\n"
  }

  @Test func `an answer changes the request and its response`() async throws {
    let asked = Mutex<[AskedCheck]>([])
    let authorizer = Origin.authorizer { check in
      asked.withLock { $0.append(check) }
      return .allow(
        [
          ("x-set", "new", nil), ("x-list", "b", true), ("x-missing", "c", true), ("x-mesh-source", "forged", nil),
          ("content-length", "9", nil),
        ],
        removing: ["x-secret", "host"],
        response: [("x-old", "2", false), ("set-cookie", "a=1", nil), ("set-cookie", "b=2", true)],
        queries: [("user", "jane doe"), ("page", "2")], removingQueries: ["token"])
    }
    let request = Self.get("/x?page=1&token=t&q=z", "X-Set: old\r\nX-List: a\r\nX-Secret: s\r\n")
    let (answers, received) = try await Self.ask(authorizer, Self.access([(nil, Self.grpc())]), [request])
    let text = try #require(received.first)
    #expect(text.hasPrefix("GET /x?page=2&q=z&user=jane%20doe HTTP/1.1\r\n"), "\(text)")
    for line in ["x-set: new\r\n", "x-list: a,b\r\n", "host: reviews\r\n"] { #expect(text.contains(line), "\(text)") }
    for name in ["x-missing", "x-secret", "x-mesh-source", "content-length"] { #expect(!text.contains(name), "\(text)") }
    #expect(answers[0]?.headers.filter { $0.name == "set-cookie" }.map(\.value) == ["a=1", "b=2"])
    #expect(answers[0]?.header("x-old") == "2")
    let check = try #require(asked.withLock { $0.first })
    #expect(check.path == "/x?page=1&token=t&q=z" && check.headers[":path"] == check.path)
    #expect(check.headers[":authority"] == "reviews" && check.headers["x-secret"] == "s")
    #expect(check.sourcePrincipal == "spiffe://cluster.local/ns/default/sa/client")
    #expect(check.destinationPrincipal == "spiffe://cluster.local/ns/default/sa/reviews")
    #expect(check.source == "127.0.0.1" && check.body.isEmpty)
  }

  @Test func `a denied request gets the authorizer's own answer`() async throws {
    let lines = LogLines()
    var options = ProxyOptions()
    options.accessLog = { lines.add($0) }
    let authorizer = Origin.authorizer { check in
      check.path == "/plain"
        ? .deny() : .deny(status: 302, [("location", "/login", nil), ("set-cookie", "a=1", nil)], body: "go")
    }
    let (answers, received) = try await Self.ask(
      authorizer, Self.access([(nil, Self.grpc())]), [Self.get("/plain"), Self.get()], options: options)
    #expect(answers.map { $0?.status } == [403, 302])
    #expect(answers[1]?.header("location") == "/login" && answers[1]?.header("set-cookie") == "a=1")
    #expect(answers.map { $0.map { String(decoding: $0.body, as: UTF8.self) } } == ["", "go"])
    #expect(received.isEmpty)
    #expect(lines.text.contains("UAEX") && lines.text.contains("ext_authz_denied"), "\(lines.text)")
  }

  @Test func `who cannot be asked lets nobody in, unless the provider fails open`() async throws {
    for authorizer in [nil, Origin.http2 { $0.respond($1, headers: ["grpc-status": "14"]) }, Origin { $1.closeNow() }] {
      let lines = LogLines()
      var options = ProxyOptions()
      options.accessLog = { lines.add($0) }
      let access = Self.access([
        ("/closed", Self.grpc()), ("/status", Self.grpc { $0.statusOnError = 503 }),
        ("/open", Self.grpc { $0.failsOpen = true }),
        (
          "/unknown",
          Self.grpc { authorizer in
            authorizer.service = CalledService(host: "nobody", port: 1)
            authorizer.failsOpen = true
          }
        ),
        (
          "/gone",
          Self.grpc { authorizer in
            authorizer.service = Self.gone
            authorizer.failsOpen = true
          }
        ),
      ])
      let targets = ["/closed", "/status", "/open", "/unknown", "/gone", "/free"]
      let (answers, received) = try await Self.ask(authorizer, access, targets.map { Self.get($0) }, options: options)
      #expect(answers.map { $0?.status } == [403, 503, 200, 403, 200, 200])
      #expect(answers[0]?.body == [])
      #expect(received.count == 3)
      #expect(lines.text.contains("UAEX ext_authz_error"), "\(lines.text)")
    }
  }

  @Test func `an authorizer that does not answer in time has failed`() async throws {
    let access = Self.access([(nil, Self.grpc { $0.timeout = .milliseconds(100) })])
    let (answers, received) = try await Self.ask(.authorizer { _ in nil }, access, [Self.get()])
    #expect(answers.map { $0?.status } == [403])
    #expect(received.isEmpty)
  }

  @Test func `a caller's own timeout and retries do not lead past an authorizer that has not answered`() async throws {
    let (origin, authorizer) = (Origin.text("here"), Origin.authorizer { _ in nil })
    let access = Self.access([(nil, Self.grpc { $0.timeout = .milliseconds(300) })])
    let fields = "x-envoy-upstream-rq-per-try-timeout-ms: 20\r\nx-envoy-retry-on: 5xx\r\nx-envoy-max-retries: 2\r\n"
    let (status, _) = try await WaysInTests.open(origin, access: access, authorizer: authorizer.port, expecting: 1) {
      WaysInTests.send(.sidecar, $0, with: fields).response()?.status
    }
    #expect(status == 403)
    #expect(origin.requests.isEmpty)
  }

  @Test func `several are asked in their order, each about its own requests, and then the policies`() async throws {
    let authorizer = Origin.authorizer { check in
      check.headers["x-first"] == nil ? .allow([("x-first", "1", nil)]) : .allow([("x-second", "1", nil)])
    }
    let rule = AuthorizationRule(
      sources: [], operations: [],
      conditions: [
        AttributeTest(.header(Array("x-second".utf8)), any: [.present]), AttributeTest(.path, any: [.exact(Array("/c".utf8))]),
      ],
      origin: .init(namespace: "default", policy: "no", rule: 0))
    let access = Self.access([("/a", Self.grpc()), (nil, Self.grpc()), ("/c", Self.grpc())], deny: [rule])
    let (answers, received) = try await Self.ask(authorizer, access, [Self.get("/a"), Self.get("/b"), Self.get("/c")])
    #expect(answers.map { $0?.status } == [200, 200, 403])
    #expect(received.map { $0.contains("x-second: 1") } == [true, false])
    #expect(authorizer.requests.count == 5)
  }

  // MARK: Bodies

  @Test func `the body is sent along as far as it may be`() async throws {
    let asked = Mutex<[AskedCheck]>([])
    let authorizer = Origin.authorizer { check in
      asked.withLock { $0.append(check) }
      return .allow
    }
    func authorizing(_ body: ExternalAuthorizer.Body) -> ExternalAuthorizer { Self.grpc { $0.body = body } }
    let access = Self.access([
      ("/whole", authorizing(.init(bytesMax: 8))), ("/part", authorizing(.init(bytesMax: 4, allowsPart: true))),
      ("/bytes", authorizing(.init(bytesMax: 8, isPackedAsBytes: true))),
    ])
    func post(_ target: String, _ body: String, _ fields: String = "") -> String {
      "POST \(target) HTTP/1.1\r\nHost: reviews\r\nContent-Length: \(body.count)\r\n\(fields)\r\n\(body)"
    }
    let long = "5\r\nabcde\r\n5\r\nfghij\r\n0\r\n\r\n"
    let requests = [
      post("/whole", "abcdefgh"), post("/whole", "abcdefghi"), post("/part", "abcdefgh"), post("/bytes", "abc"),
      post("/whole", "abc", "Expect: 100-continue\r\n"),
      "POST /whole HTTP/1.1\r\nHost: reviews\r\nTransfer-Encoding: chunked\r\n\r\n" + long,
    ]
    let (answers, received) = try await Self.ask(authorizer, access, requests)
    #expect(answers.map { $0?.status } == [200, 413, 200, 200, 200, 413])
    #expect(asked.withLock { $0.map(\.body) } == ["abcdefgh", "abcd", "abc", "abc"])
    #expect(asked.withLock { $0.map { $0.headers["x-envoy-auth-partial-body"] } } == ["false", "true", "false", "false"])
    #expect(received.map { $0.hasSuffix("\r\n\r\nabcdefgh") } == [true, true, false, false])
  }

  // MARK: While it waits

  @Test func `a client that goes while its authorizer thinks leaves nothing behind`() async throws {
    let isHeld = Mutex(true)
    let authorizer = Origin.authorizer { _ in isHeld.withLock { $0 } ? nil : .allow }
    let origin = Origin.text("here")
    let limits = ConnectionPoolPolicy(maxRequests: 1)
    let (status, counts) = try await WaysInTests.open(
      origin, .http, limits, access: Self.access([(nil, Self.grpc())]), authorizer: authorizer.port, expecting: 4
    ) { ports -> Int? in
      let ways: [WaysInTests.Way] = [.outbound, .mesh, .sidecar]
      let clients = ways.map { WaysInTests.send($0, ports) }
      try? eventually("the authorizer to be asked") { authorizer.requests.count >= clients.count }
      for client in clients { client.wire.abandon() }
      isHeld.withLock { $0 = false }
      return WaysInTests.ask(.outbound, ports)
    }
    #expect(status == 200)
    #expect(origin.requests.count == 1)
    #expect(counts[WaysInTests.Count(status: "0", flags: "DC")] == 3, "\(counts)")
  }

  @Test func `a request that waits outlives a new snapshot`() async throws {
    let origin = Origin.text("here")
    let authorizer = Origin { origin, wire in
      let peer = HTTP2Peer(.server, over: wire)
      peer.pump { $0.arrived.contains { peer.messages[$0]?.isComplete == true } }
      origin.record([])
      origin.awaitPermission()
      for id in peer.arrived {
        peer.respond(id, headers: ["content-type": "application/grpc"], body: [0, 0, 0, 0, 0], trailers: ["grpc-status": "0"])
      }
      peer.pump { _ in false }
    }
    let bystander = Origin.text("other")
    func state(_ access: AccessPolicies) -> ProxyState {
      WaysInTests.node(origin.port, .http, access: access, bystander: bystander.port, authorizer: authorizer.port)
    }
    let access = Self.access([(nil, Self.grpc())])
    let runtime = try ProxyRuntime(workers: 1, serving: state(access), seed: 7)
    let port = (await runtime.publish(state(access))).address(of: TestMesh.client)?.port ?? 0
    let wire = Wire.connect(port: port)
    wire.send(Self.get())
    try await eventually("the authorizer to be asked") { !authorizer.requests.isEmpty }
    _ = await runtime.publish(state(AccessPolicies()))
    authorizer.permit()
    #expect(await blocking { TestClient(wire).response()?.status } == 200)
    await runtime.stop()
  }

  // MARK: By HTTP

  private static func http(_ change: (inout ExternalAuthorizer.HTTPForm) -> Void = { _ in }) -> ExternalAuthorizer {
    var form = ExternalAuthorizer.HTTPForm()
    change(&form)
    return ExternalAuthorizer(service: service, form: .http(form))
  }
  private static func exact(_ names: String...) -> [ValueMatch] { names.map { .exact(Array($0.utf8)) } }

  @Test func `an authorizer that speaks HTTP gets a request like the one that it decides about`() async throws {
    let authorizer = Origin.serving { request in
      let allows = request.header("x-ext-authz") == "allow"
      let result = HTTPField("x-ext-authz-check-result", allows ? "allowed" : "denied")
      return HTTPResponse(
        status: allows ? 200 : request.path.hasSuffix("/broken") ? 500 : 403, headers: [result, HTTPField("x-other", "1")],
        body: Array("denied by ext_authz".utf8))
    }
    let access = Self.access([
      (
        nil,
        Self.http { form in
          form.pathPrefix = Array("/check".utf8)
          form.told = Self.exact("x-ext-authz") + [.prefix(Array("x-b".utf8))]
          form.added = [HeaderOperations.Field(name: Array("x-added".utf8), value: Array("1".utf8))]
          form.toApplication = Self.exact("x-ext-authz-check-result")
          form.toClient = [.suffix(Array("-other".utf8))]
          form.toDeniedClient = Self.exact("x-ext-authz-check-result")
        }
      )
    ])
    let fields = "X-Ext-Authz: allow\r\nAuthorization: Basic x\r\nCookie: a=1\r\nX-Bc: 2\r\nX-Added: forged\r\n"
    let (answers, received) = try await Self.ask(
      authorizer, access, [Self.get("/a?b=c", fields), Self.get(), Self.get("/broken")])
    #expect(answers.map { $0?.status } == [200, 403, 403])
    #expect(answers[0]?.header("x-other") == "1")
    #expect(received.count == 1 && received[0].contains("x-ext-authz-check-result: allowed\r\n"))
    #expect(answers[1]?.header("x-ext-authz-check-result") == "denied" && answers[1]?.header("x-other") == nil)
    #expect(answers.map { $0?.body.count } == [4, 19, 0])
    let check = authorizer.requests[0]
    #expect(check.hasPrefix("GET /check/a?b=c HTTP/1.1\r\nhost: reviews\r\n"), "\(check)")
    for line in ["authorization: Basic x\r\n", "x-bc: 2\r\n", "x-added: 1\r\n"] { #expect(check.contains(line), "\(check)") }
    for other in ["cookie", "forged", "x-request-id"] { #expect(!check.contains(other), "\(check)") }
  }
}
