import HTTPCodec
import Proxy
import TestSupport
import Testing

@Suite("Patches of HTTP filters and routes", .serialized) struct PatchedRouteTests {
  private typealias Mesh = PatchedMesh

  /// Answers with the request.
  private static func echo() -> Origin {
    Origin.serving { HTTPResponse(status: 200, headers: [HTTPField("x-app", "1")], body: $0.serialized() ?? []) }
  }

  private static func text(_ response: HTTPResponse?) -> String { String(decoding: response?.body ?? [], as: UTF8.self) }

  private static func insert(_ name: String, _ settings: String, in context: String = "GATEWAY") -> String {
    Mesh.patch("HTTP_FILTER", "ADD", "context: \(context)", "name: envoy.filters.http.\(name), typed_config: {\(settings)}")
  }

  private static func merge(_ value: String, into target: String = "HTTP_ROUTE", _ host: String = "route: {name: own}")
    -> String
  {
    Mesh.patch(target, "MERGE", "context: GATEWAY, routeConfiguration: {vhost: {\(host)}}", value)
  }

  private static func settings(_ name: String, _ settings: String) -> String {
    "typed_per_filter_config: {envoy.filters.http.\(name): {\(settings)}}"
  }

  private static func bucket(_ tokens: Int) -> String { "token_bucket: {max_tokens: \(tokens), fill_interval: 600s}" }
  private static let enforced =
    "filter_enabled: {default_value: {numerator: 100}}, filter_enforced: {default_value: {numerator: 100}}"

  private static func script(_ line: String) -> String { "'function envoy_on_request(h) h:headers():\(line) end'" }

  @Test func `a limit of a route counts that route alone, at each host`() async throws {
    let limit = Self.settings("local_ratelimit", "\(Self.bucket(1)), \(Self.enforced), status: {code: ServiceUnavailable}")
    let filter = Mesh.filter(Self.insert("local_ratelimit", "stat_prefix: a"), Self.merge(limit))
    let statuses = try await Mesh.run(filter, Self.echo()) { mesh in
      ["near/own", "near/own", "near/", "near/", "far/own", "far/own"].map { mesh.ask(gateway: 80, $0) }
    }
    #expect(statuses == [200, 503, 200, 200, 200, 503])
  }

  @Test(.enabled(if: Installed.luaJIT, "LuaJIT is missing"), arguments: [true, false])
  func `a limit counts by a header of the script before it`(isScriptFirst: Bool) async throws {
    let script = Self.insert("lua", "inline_code: \(Self.script("replace(\"x-user\", h:headers():get(\":path\"))"))")
    let limit = Self.insert(
      "local_ratelimit", "\(Self.bucket(9)), \(Self.enforced), descriptors: [{entries: [{key: user}], \(Self.bucket(1))}]")
    let rules = Self.merge(
      "rate_limits: [{actions: [{request_headers: {header_name: x-user, descriptor_key: user}}]}]", into: "VIRTUAL_HOST", "")
    let filter = isScriptFirst ? Mesh.filter(script, limit, rules) : Mesh.filter(limit, script, rules)
    let statuses = try await Mesh.run(filter, Self.echo()) { mesh in
      ["near/a", "near/b", "near/a"].map { mesh.ask(gateway: 80, $0) }
    }
    #expect(statuses == [200, 200, isScriptFirst ? 429 : 200])
  }

  @Test(.enabled(if: Installed.luaJIT, "LuaJIT is missing")) func `a limit counts by the metadata that a script has set`()
    async throws
  {
    let code =
      "function envoy_on_request(h) h:streamInfo():dynamicMetadata():set(\"own\", \"user\", h:headers():get(\":path\")) end"
    let rules = "rate_limits: [{actions: [{metadata: {descriptor_key: user, metadata_key: {key: own, path: [{key: user}]}}}]}]"
    let limit = "\(Self.bucket(9)), \(Self.enforced), \(rules), descriptors: [{entries: [{key: user}], \(Self.bucket(1))}]"
    let filter = Mesh.filter(Self.insert("lua", "inline_code: '\(code)'"), Self.insert("local_ratelimit", limit))
    let statuses = try await Mesh.run(filter, Self.echo()) { mesh in
      ["near/a", "near/b", "near/a"].map { mesh.ask(gateway: 80, $0) }
    }
    #expect(statuses == [200, 200, 429])
  }

  @Test(.enabled(if: Installed.luaJIT, "LuaJIT is missing"))
  func `a route chooses its script, and the most specific setting holds`() async throws {
    func mark(_ name: String) -> String { "{inline_string: \(Self.script("add(\"x-script\", \"\(name)\")"))}" }
    let filter = Mesh.filter(
      Self.insert("lua", "default_source_code: \(mark("usual")), source_codes: {b: \(mark("named"))}"),
      Self.merge(Self.settings("lua", "name: b")),
      Self.merge(Self.settings("lua", "disabled: true"), into: "VIRTUAL_HOST", "name: 'far:80'"),
      Self.merge(Self.settings("lua", "source_code: \(mark("inline"))"), into: "VIRTUAL_HOST", "name: 'far:81'"))
    let requests: [(UInt16, String, String)] = [(80, "near", "/"), (80, "far", "/own"), (80, "far", "/"), (81, "far", "/")]
    let seen = try await Mesh.run(filter, Self.echo()) { mesh in
      requests.map { port, host, path in
        let text = Self.text(mesh.response(at: port, to: Mesh.get(host, path)))
        return ["usual", "named", "inline"].filter(text.contains)
      }
    }
    #expect(seen == [["usual"], ["named"], [], ["inline"]])
  }

  /// The application `far` is the login service, too: it lets in the requests with a cookie.
  private static func login() -> Origin {
    Origin.serving { request in
      let text = String(decoding: request.serialized() ?? [], as: UTF8.self)
      guard text.contains(" /check/") else { return HTTPResponse(status: 200, headers: [], body: Array(text.utf8)) }
      return text.contains("session=1") || text.hasSuffix("password")
        ? HTTPResponse(status: 200, headers: [HTTPField("userid", "ada")], body: [])
        : HTTPResponse(status: 302, headers: [HTTPField("location", "/login")], body: [])
    }
  }

  private static let authorizer =
    "http_service: {path_prefix: /check, server_uri: {cluster: 'outbound|80||far.default.svc.cluster.local', timeout: 20s}, "
    + "authorization_request: {allowed_headers: {patterns: [{exact: cookie}]}}, "
    + "authorization_response: {allowed_upstream_headers: {patterns: [{exact: userid}]}}}"

  @Test(arguments: ["GATEWAY", "SIDECAR_INBOUND", "SIDECAR_OUTBOUND"])
  func `an inserted authorizer decides, and names the user`(context: String) async throws {
    let filter = Mesh.filter(Self.insert("ext_authz", Self.authorizer, in: context))
    let responses = try await Mesh.run(filter, Self.login()) { mesh in
      [Mesh.get("near"), Mesh.get("near", "/", "cookie: session=1", "userid: root")].map {
        context == "GATEWAY" ? mesh.response(to: $0) : mesh.response(ofClientTo: $0)
      }
    }
    #expect(responses[0]?.status == 302 && responses[0]?.header("location") == "/login")
    #expect(Self.text(responses[1]).contains("userid: ada") && !Self.text(responses[1]).contains("root"))
  }

  @Test(.enabled(if: Installed.luaJIT, "LuaJIT is missing"), arguments: [true, false])
  func `an authorizer gets the body beside a script`(isScriptFirst: Bool) async throws {
    let script = Self.insert("lua", "inline_code: \(Self.script("add(\"x-a\", \"b\")"))")
    let check = Self.insert("ext_authz", "\(Self.authorizer), with_request_body: {max_request_bytes: 100}")
    let responses = try await Mesh.run(isScriptFirst ? Mesh.filter(script, check) : Mesh.filter(check, script), Self.login()) {
      mesh in
      ["password", "nonsense"].map { mesh.response(to: "POST / HTTP/1.1\r\nHost: near\r\nContent-Length: 8\r\n\r\n\($0)") }
    }
    #expect(responses.map { $0?.status } == [200, 302] && Self.text(responses[0]).hasSuffix("password"))
  }

  @Test func `an authorizer without a service gives its status for errors`() async throws {
    let settings =
      Self.authorizer.replacing("far.default", with: "nobody.default") + ", status_on_error: {code: GatewayTimeout}"
    let status = try await Mesh.run(Mesh.filter(Self.insert("ext_authz", settings)), Self.login()) {
      $0.ask(gateway: 80, "near/")
    }
    #expect(status == 504)
  }

  @Test(.enabled(if: Installed.luaJIT, "LuaJIT is missing")) func `a route without the authorizer does not lead past it`()
    async throws
  {
    let script = Self.script("replace(\":path\", h:headers():get(\"x-to\") or h:headers():get(\":path\"))")
    let filter = Mesh.filter(
      Self.insert("ext_authz", Self.authorizer), Self.insert("lua", "inline_code: \(script)"),
      Self.merge(Self.settings("ext_authz", "disabled: true")))
    let statuses = try await Mesh.run(filter, Self.login()) { mesh in
      [Mesh.get("near", "/own"), Mesh.get("near", "/"), Mesh.get("near", "/own", "x-to: /")].map {
        mesh.response(to: $0)?.status
      }
    }
    #expect(statuses == [200, 302, 302])
  }

  @Test(arguments: ["GATEWAY", "SIDECAR_INBOUND", "SIDECAR_OUTBOUND"], Mesh.hosts)
  func `headers change at route, virtual host and route configuration, in that order`(context: String, host: String)
    async throws
  {
    func add(_ name: String, _ value: String, _ action: String = "APPEND_IF_EXISTS_OR_ADD") -> String {
      "{header: {key: \(name), value: '\(value)'}, append_action: \(action)}"
    }
    let last = "OVERWRITE_IF_EXISTS_OR_ADD"
    let values = [
      ("ROUTE_CONFIGURATION", "request_headers_to_add: [\(add("x-level", "all", last))], response_headers_to_remove: [x-app]"),
      ("VIRTUAL_HOST", "requestHeadersToAdd: [\(add("x-kept", "no", "ADD_IF_ABSENT")), \(add("x-verb", "%REQ(:method)%"))]"),
      ("HTTP_ROUTE", "request_headers_to_add: [\(add("x-level", "route", last))], request_headers_to_remove: [x-secret]"),
    ].map { Mesh.patch($0, "MERGE", "context: \(context)", $1) }
    let mutations =
      "mutations: {request_mutations: [{append: \(add("x-filter", "in"))}], response_mutations: [{append: \(add("x-filter", "out"))}]}"
    let filter = Mesh.filter(values[0], values[1], values[2], Self.insert("header_mutation", mutations, in: context))
    let response = try await Mesh.run(filter, Self.echo()) { mesh in
      let request = Mesh.get(host, "/", "x-kept: yes", "x-secret: 1")
      return context == "GATEWAY" ? mesh.response(to: request) : mesh.response(ofClientTo: request)
    }
    let lines = Self.text(response).split(separator: "\r\n").filter { line in
      ["x-level", "x-kept", "x-verb", "x-secret", "x-filter"].contains(where: line.hasPrefix)
    }
    #expect(lines.sorted() == ["x-filter: in", "x-kept: yes", "x-level: all", "x-verb: GET"])
    #expect(response?.header("x-app") == nil && response?.header("x-filter") == "out")
  }

  @Test func `a route has the retries and the timeout of its patch`() async throws {
    let origin = Origin.serving { HTTPResponse(status: 500, headers: [], body: $0.serialized() ?? []) }
    let filter = Mesh.filter(Self.merge("route: {timeout: 90s, retry_policy: {retry_on: 5xx, num_retries: 3}}"))
    let texts = try await Mesh.run(filter, origin) { mesh in
      ["/own", "/"].map { Self.text(mesh.response(to: Mesh.get("near", $0))) }
    }
    #expect(origin.requests.count == 5)
    #expect(texts.map { $0.contains("x-envoy-expected-rq-timeout-ms") } == [true, false])
  }

  @Test(arguments: [("GATEWAY", "far"), ("SIDECAR_INBOUND", "far"), ("SIDECAR_INBOUND", "near")])
  func `gRPC-Web is translated where its filter stands`(context: String, host: String) async throws {
    let origin = Self.echo()
    _ = try await Mesh.run(Mesh.filter(Self.insert("grpc_web", "", in: context)), origin) { mesh in
      mesh.response(
        to: "POST /a HTTP/1.1\r\nHost: \(host)\r\nContent-Type: application/grpc-web+proto\r\nContent-Length: 0\r\n\r\n")
    }
    #expect(origin.requests.first?.contains("application/grpc+proto") == true, "\(origin.requests)")
  }

  @Test(.enabled(if: Installed.luaJIT, "LuaJIT is missing"), arguments: [true, false])
  func `a filter waits for its extension config`(isThere: Bool) async throws {
    let filter = Mesh.patch("HTTP_FILTER", "ADD", "context: GATEWAY", "name: own, config_discovery: {config_source: {ads: {}}}")
    let config = Mesh.patch(
      "EXTENSION_CONFIG", "ADD", "",
      "name: \(isThere ? "own" : "other"), typed_config: {\(Mesh.type("filters.http.lua.v3.Lua")), "
        + "inline_code: \(Self.script("add(\"x-script\", \"ran\")"))}")
    let response = try await Mesh.run(Mesh.filter(filter, config), Self.echo()) { $0.response(to: Mesh.get("near")) }
    #expect(isThere ? Self.text(response).contains("x-script: ran") : response?.status == 500)
  }
}
