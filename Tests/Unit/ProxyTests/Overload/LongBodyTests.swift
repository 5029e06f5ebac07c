import HTTPCodec
import TestSupport
import Testing

@testable import Proxy

@Suite("Long bodies that wait for an authorizer or in a filter", .serialized) struct LongBodyTests {
  private typealias Mesh = PatchedMesh

  private static let length = 9 << 20
  private static let buffer = insert("buffer", "max_request_bytes: 100000000")
  private static let script = insert(
    "lua", "inline_code: 'function envoy_on_request(h) local b = h:body() b:setBytes(b:getBytes(0, b:length() - 1)) end'")

  private static func insert(_ name: String, _ settings: String) -> String {
    Mesh.patch("HTTP_FILTER", "ADD", "context: GATEWAY", "name: envoy.filters.http.\(name), typed_config: {\(settings)}")
  }

  private static func authorizer(bytes: Int) -> String {
    insert(
      "ext_authz",
      "http_service: {path_prefix: /check, server_uri: {cluster: 'outbound|80||near.default.svc.cluster.local', timeout: 60s}}, "
        + "with_request_body: {max_request_bytes: \(bytes)}")
  }

  /// Tells the length of the body. As an authorizer it allows only a whole one.
  private static func counter() -> Origin {
    Origin.serving { request in
      let fields = [
        HTTPField("x-bytes", "\(request.body.count)"), HTTPField("x-length", request.header("content-length") ?? ""),
      ]
      return HTTPResponse(
        status: request.path == "/check/" && request.body.count != length ? 403 : 200, headers: fields, body: [])
    }
  }

  private static func post(_ filter: String, isChunked: Bool = false) async throws -> HTTPResponse? {
    let body = String(repeating: "x", count: length)
    let rest =
      isChunked
      ? "Transfer-Encoding: chunked\r\n\r\n\(String(length, radix: 16))\r\n\(body)\r\n0\r\n\r\n"
      : "Content-Length: \(length)\r\n\r\n\(body)"
    return try await Mesh.run(filter, counter()) { $0.response(to: "POST / HTTP/1.1\r\nHost: near\r\n" + rest) }
  }

  @Test func `an authorizer gets a body up to the written limit`() async throws {
    #expect(try await Self.post(Mesh.filter(Self.authorizer(bytes: 100_000_000)))?.header("x-bytes") == "\(Self.length)")
  }

  @Test(
    .enabled(if: Installed.luaJIT, "LuaJIT is missing"),
    arguments: [
      buffer, Mesh.patch("LISTENER", "MERGE", "context: GATEWAY", "per_connection_buffer_limit_bytes: 100000000"),
    ])
  func `a script reads and writes a body up to the written limit`(limit: String) async throws {
    #expect(try await Self.post(Mesh.filter(limit, Self.script))?.header("x-bytes") == "\(Self.length - 1)")
  }

  @Test func `the buffer filter gives a long body its length`() async throws {
    #expect(try await Self.post(Mesh.filter(Self.buffer), isChunked: true)?.header("x-length") == "\(Self.length)")
  }

  @Test func `a body that the node has no room for is refused before it comes`() async throws {
    var options = ProxyOptions()
    options.overload.memoryBytes = 7 << 30
    let response = try await Mesh.run(Mesh.filter(Self.authorizer(bytes: 1 << 30)), Self.counter(), options: options) {
      $0.response(to: "POST / HTTP/1.1\r\nHost: near\r\nContent-Length: \(1 << 30)\r\n\r\n")
    }
    #expect(response?.status == 413 && String(decoding: response?.body ?? [], as: UTF8.self).contains("896 MiB"))
  }

  @Test func `a held response keeps its room until its client has read it`() async throws {
    var options = ProxyOptions()
    options.overload.memoryBytes = 7 << 30
    let script = Self.insert(
      "lua", "inline_code: 'function envoy_on_response(h) if h:headers():get(\":status\") == \"200\" then h:body() end end'")
    let limit = Mesh.patch("LISTENER", "MERGE", "context: GATEWAY", "per_connection_buffer_limit_bytes: 100000000")
    let origin = Origin.serving {
      HTTPResponse(status: 200, headers: [], body: $0.path == "/" ? .init(repeating: 0, count: 40 << 20) : [])
    }
    let filter = Mesh.filter(limit, script, Self.authorizer(bytes: 1 << 30))
    let status = try await Mesh.run(filter, origin, options: options) { mesh in
      let stalled = TestClient(port: mesh.gateways[80] ?? 0)
      stalled.wire.send(Mesh.get("near"))
      _ = stalled.wire.receive(until: "200")
      return withExtendedLifetime(stalled) {
        mesh.response(to: "POST / HTTP/1.1\r\nHost: near\r\nContent-Length: \(880 << 20)\r\n\r\n")?.status
      }
    }
    #expect(status == 503)
  }

  @Test func `bodies share a budget, and give their part back`() {
    let budget = ByteBudget(10 << 20)
    do {
      let (first, second) = (BufferReservation(in: budget), BufferReservation(in: budget))
      #expect(first.grow(to: 6 << 20) && second.grow(to: 4 << 20) && !second.grow(to: (4 << 20) + 1))
      withExtendedLifetime((first, second)) { #expect(budget.free == 0) }
    }
    #expect(budget.free == budget.limit)
  }
}
