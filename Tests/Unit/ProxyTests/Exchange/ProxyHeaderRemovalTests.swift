import HTTPCodec
import Proxy
import Testing

@Suite("The removal of headers that the proxy writes itself", .serialized) struct ProxyHeaderRemovalTests {
  private typealias Mesh = PatchedMesh

  private static let names = ["x-envoy-attempt-count", "x-envoy-expected-rq-timeout-ms"]
  private static let list = "[\(names.joined(separator: ", "))]"

  private static func echo() -> Origin {
    Origin.serving { HTTPResponse(status: 200, headers: [], body: $0.serialized() ?? []) }
  }

  /// The host `own` of the gateway.
  private static func routes(_ rules: String) -> String {
    ConfiguredMesh.object(
      "networking.istio.io/v1", "VirtualService", "own", "hosts: [own.], gateways: [front], http: [\(rules)]")
  }

  private static func received(_ response: HTTPResponse?) -> [String]? {
    guard let response, response.status == 200 else { return nil }
    return names.filter { String(decoding: response.body, as: UTF8.self).contains($0) }
  }

  @Test(arguments: [
    ("ROUTE_CONFIGURATION", "GATEWAY", "request_headers_to_remove: \(list)", [String]()),
    ("HTTP_ROUTE", "SIDECAR_INBOUND", "requestHeadersToRemove: \(list)", []),
    ("VIRTUAL_HOST", "GATEWAY", "include_request_attempt_count: false", [names[1]]),
    ("VIRTUAL_HOST", "GATEWAY", "request_headers_to_remove: [x-other]", names),
  ])
  func `a patch removes an attempt's headers`(target: String, context: String, value: String, kept: [String]) async throws {
    let filter = Mesh.filter(
      Mesh.patch(target, "MERGE", "context: \(context)", value),
      Mesh.patch("HTTP_ROUTE", "MERGE", "context: GATEWAY", "route: {timeout: 60s}"))
    let seen = try await Mesh.run(filter, Self.echo()) { mesh in
      Mesh.hosts.map { Self.received(mesh.response(to: Mesh.get($0))) }
    }
    #expect(seen == [kept, kept])
  }

  @Test func `a route or a destination removes an attempt's headers`() async throws {
    let (headers, far) = ("headers: {request: {remove: \(Self.list)}}", "destination: {host: far}")
    let routes = Self.routes(
      "{match: [{uri: {exact: /a}}], timeout: 60s, \(headers), route: [{\(far)}]}, "
        + "{match: [{uri: {exact: /b}}], timeout: 60s, route: [{\(far), \(headers)}]}, {timeout: 60s, route: [{\(far)}]}")
    let seen = try await Mesh.run(routes, Self.echo()) { mesh in
      ["/a", "/b", "/"].map { Self.received(mesh.response(to: Mesh.get("own", $0))) }
    }
    #expect(seen == [[], [], Self.names])
  }

  @Test func `a direct response has no request id where its route removes that`() async throws {
    let answer = "directResponse: {status: 503}"
    let routes = Self.routes(
      "{match: [{uri: {exact: /a}}], headers: {response: {remove: [x-request-id]}}, \(answer)}, "
        + "{name: b, match: [{uri: {exact: /b}}], \(answer)}, {\(answer)}")
    let match = "context: GATEWAY, routeConfiguration: {vhost: {route: {name: b}}}"
    let filter = Mesh.filter(Mesh.patch("HTTP_ROUTE", "MERGE", match, "response_headers_to_remove: [x-request-id]"))
    let responses = try await Mesh.run(routes + filter, Self.echo()) { mesh in
      ["/a", "/b", "/"].map { mesh.response(to: Mesh.get("own", $0)) }
    }
    #expect(responses.map { $0?.status } == [503, 503, 503])
    #expect(responses.map { $0?.header("x-request-id") != nil } == [false, false, true])
  }
}
