import HTTPCodec
import Primitives
import Proxy
import SnapshotModel
import TestSupport
import Testing

/// Answers that the mesh gives itself on a route carry what the route says of responses, as Envoy's do.
@Suite("The mesh's own answers", .serialized) struct OwnAnswerTests {
  private static func field(_ name: String, _ value: String) -> HeaderOperations.Field {
    HeaderOperations.Field(name: Array(name.utf8), value: Array(value.utf8))
  }

  private static func route(_ change: (inout Route) -> Void = { _ in }) -> Route {
    var route = TestMesh.route()
    route.responseHeaders.set = [field("strict-transport-security", "max-age=1"), field("server", "shop")]
    route.cors = CORSPolicy(
      allowOrigins: [.exact(Array("https://shop.example".utf8))], allowMethods: ["GET"], allowHeaders: [],
      exposeHeaders: ["x-seen"], maxAge: nil, allowCredentials: true, forwardUnmatchedPreflights: false)
    change(&route)
    return route
  }

  private static func ask(_ mesh: TestMesh, _ line: String = "GET / HTTP/1.1") async throws -> HTTPResponse? {
    try await mesh.run { port in
      TestClient(port: port).request("\(line)\r\nHost: reviews\r\nOrigin: https://shop.example\r\n\r\n")
    }.0
  }

  @Test func `whoever answers, the route's fields are there`() async throws {
    let silent = Origin { _, wire in _ = wire.receiveAll() }
    let (alive, refusing) = ([TestMesh.endpoint(silent.port)], [TestMesh.endpoint(closedPort())])
    let cases: [(Int, [Endpoint], Route)] = [
      (504, alive, Self.route { $0.timeout = .milliseconds(40) }),
      (
        418, alive,
        Self.route {
          $0.fault = FaultPolicy(
            delayDuration: nil, delayPartsPerMillion: 0, abort: .http(418), abortPartsPerMillion: 1_000_000)
        }
      ),
      (503, refusing, Self.route()), (503, [], Self.route()),
      (503, alive, Self.route { $0.action = TestMesh.forward((nil, 1)) }),
    ]
    for (status, endpoints, route) in cases {
      let answer = try #require(try await Self.ask(TestMesh(endpoints: endpoints, routes: [route])))
      #expect(answer.status == status)
      #expect(answer.header("strict-transport-security") == "max-age=1", "\(status)")
      #expect(answer.headers.filter { $0.name == "server" }.map(\.value) == ["shop"], "\(status)")
      #expect(answer.header("access-control-allow-origin") == "https://shop.example", "\(status)")
      #expect(answer.header("access-control-expose-headers") == "x-seen", "\(status)")
    }
  }

  @Test func `a preflight is answered with CORS alone, and who has no route with nothing of it`() async throws {
    let mesh = TestMesh(routes: [Self.route()])
    let preflight = try await Self.ask(mesh, "OPTIONS / HTTP/1.1\r\nAccess-Control-Request-Method: GET")
    #expect(preflight?.status == 200 && preflight?.header("access-control-allow-methods") == "GET")
    #expect(preflight?.header("strict-transport-security") == nil && preflight?.header("access-control-expose-headers") == nil)
    let never = TestMesh(routes: [Self.route { $0.matches = [RouteMatch(path: .exact(Array("/other".utf8)))] }])
    let unknown = try await Self.ask(never)
    #expect(unknown?.status == 404 && unknown?.header("strict-transport-security") == nil)
  }

  @Test func `a rate limit at a gateway answers with the route's fields`() async throws {
    var mesh = TestMesh(endpoints: [TestMesh.endpoint(Origin.text("never").port)], routes: [Self.route()])
    mesh.gateway = GatewayListener(port: 8080, gateways: ["default/gw"], localWorkload: 0, table: mesh.table(port: 8080))
    var edge = LocalWorkload(
      workload: 0, identity: TestMesh.identity("client"), address: "127.0.0.1", ports: [], outbound: 0, outboundPort: nil,
      isGateway: true, health: .healthy)
    edge.insert(LocalRateLimit(bucket: LocalRateLimit.Bucket(maxTokens: 1, fillInterval: .seconds(3600))))
    mesh.locals = [edge]
    let (answer, _) = try await mesh.run { port in
      (0..<2).map { _ in TestClient(port: port).request("GET / HTTP/1.1\r\nHost: reviews\r\n\r\n") }.last ?? nil
    }
    #expect(answer?.status == 429 && answer?.header("strict-transport-security") == "max-age=1")
  }
}
