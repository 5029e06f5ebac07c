import HTTPCodec
import Proxy
import Testing

@Suite("Routes that patches insert", .serialized) struct InsertedRouteTests {
  private typealias Mesh = PatchedMesh

  private static func echo() -> Origin {
    Origin.serving { HTTPResponse(status: 200, headers: [], body: $0.serialized() ?? []) }
  }

  private static func text(_ response: HTTPResponse?) -> String { String(decoding: response?.body ?? [], as: UTF8.self) }

  private static func insert(_ operation: String, _ value: String, host: String = "") -> String {
    Mesh.patch("HTTP_ROUTE", operation, "context: GATEWAY, routeConfiguration: {vhost: {\(host)}}", value)
  }

  private static func respond(_ status: Int, to match: String) -> String {
    "match: {\(match)}, direct_response: {status: \(status)}"
  }

  @Test func `a gateway has them in Istio's order`() async throws {
    let filter = Mesh.filter(
      Self.insert("INSERT_FIRST", Self.respond(401, to: "prefix: /own/a")),
      Self.insert("INSERT_BEFORE", Self.respond(402, to: "path: /own/ab"), host: "name: 'near:80'"),
      Self.insert("INSERT_AFTER", Self.respond(403, to: "safe_regex: {regex: '.*/b'}"), host: "route: {name: own}"),
      Self.insert("INSERT_FIRST", Self.respond(405, to: "prefix: /"), host: "route: {name: nobody}"),
      Self.insert("ADD", Self.respond(406, to: "prefix: /")))
    let statuses = try await Mesh.run(filter, Self.echo()) { mesh in
      ["near/own/a", "near/own/ab", "far/own/ab", "near/own/b", "near/b", "near/c"].map { mesh.ask(gateway: 80, $0) }
    }
    #expect(statuses == [401, 402, 401, 200, 403, 200])
  }

  @Test func `they redirect and forward with settings of their own`() async throws {
    func header(_ name: String) -> String { "request_headers_to_add: [{header: {key: \(name), value: a}}]" }
    let conditions = "headers: [{name: x-old, string_match: {exact: 'no'}, invert_match: true}], queryParameters: [{name: Go}]"
    let filter = Mesh.filter(
      Self.insert(
        "INSERT_FIRST",
        "match: {prefix: /old, \(conditions)}, redirect: {prefixRewrite: /new, httpsRedirect: true, responseCode: FOUND}"),
      Self.insert(
        "INSERT_FIRST",
        "match: {prefix: /far/}, \(header("x-own")), "
          + "route: {cluster: 'outbound|80||far.default.svc.cluster.local', prefix_rewrite: /, host_rewrite_literal: there}"),
      Self.insert("MERGE", header("x-merged")))
    let responses = try await Mesh.run(filter, Self.echo()) { mesh in
      [Mesh.get("near", "/old/a?Go=1", "X-Old: yes"), Mesh.get("near", "/old/a?Go=1"), Mesh.get("near", "/far/b")].map {
        mesh.response(to: $0)
      }
    }
    #expect(responses.map { $0?.status } == [302, 200, 200])
    #expect(responses[0]?.header("location") == "https://near/new/a?Go=1")
    let (usual, forwarded) = (Self.text(responses[1]), Self.text(responses[2]))
    #expect(usual.contains("x-merged") && !usual.contains("x-own"))
    #expect(forwarded.hasPrefix("GET /b ") && forwarded.contains(": there\r\n"), "\(forwarded)")
    #expect(forwarded.contains("x-own") && !forwarded.contains("x-merged"))
  }

  @Test(arguments: ["SIDECAR_INBOUND", "SIDECAR_OUTBOUND", "ANY"])
  func `a workload answers in the place of its routes`(context: String) async throws {
    let value =
      "match: {path_separated_prefix: /admin}, directResponse: {status: 403, body: {inlineString: closed}}, "
      + "response_headers_to_add: [{header: {key: x-why, value: patch}}]"
    let filter = Mesh.filter(Mesh.patch("HTTP_ROUTE", "INSERT_FIRST", "context: \(context)", value))
    let responses = try await Mesh.run(filter, Self.echo()) { mesh in
      Mesh.hosts.flatMap { host in ["/x/../admin/a", "/administer"].map { mesh.response(ofClientTo: Mesh.get(host, $0)) } }
    }
    #expect(responses.map { $0?.status } == [403, 200, 403, 200])
    for response in [responses[0], responses[2]] {
      #expect(Self.text(response) == "closed" && response?.header("x-why") == "patch")
    }
  }
}
