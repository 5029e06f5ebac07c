import HTTPCodec
import Proxy
import Synchronization
import TestSupport
import Testing

@Suite("Patches of connection managers and listeners", .serialized) struct ConnectionManagerTests {
  private typealias Mesh = PatchedMesh

  /// Answers with the request.
  private static func echo() -> Origin {
    Origin.serving { HTTPResponse(status: 200, headers: [HTTPField("server", "app")], body: $0.serialized() ?? []) }
  }

  private static func sometimesSilent() -> Origin {
    Origin { _, wire in
      while case let head = wire.receive(until: "\r\n\r\n"), !head.isEmpty {
        if !head.contains("/silent") { wire.send("HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nok") }
      }
    }
  }

  private static func text(_ response: HTTPResponse?) -> String { String(decoding: response?.body ?? [], as: UTF8.self) }

  @Test func `raised limits of heads hold at the matched port, and on the way to another node`() async throws {
    let origin = Origin { _, wire in
      while !wire.receive(until: "\r\n\r\n").isEmpty { wire.send("HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n") }
    }
    let filter = Mesh.filter(Mesh.manager("max_request_headers_kb: 96, commonHttpProtocolOptions: {maxHeadersCount: 200}"))
    let statuses = try await Mesh.run(filter, origin) { mesh in
      func field(_ letter: String, _ kibibytes: Int) -> String {
        "x-long: " + String(repeating: letter, count: kibibytes << 10)
      }
      let many = (0..<190).map { "x-\($0): 1" }.joined(separator: "\r\n")
      let requests = [field("a", 90), many, field("a", 97), field("~", 70)].map { Mesh.get("far", "/", $0) }
      return [80, 81].map { port in requests.map { mesh.response(at: port, to: $0)?.status } }
    }
    #expect(statuses == [[200, 200, 431, 431], [431, 431, 431, 431]])
  }

  @Test(arguments: Mesh.hosts) func `a gateway writes the headers that its patch names`(host: String) async throws {
    let filter = Mesh.filter(
      Mesh.manager(
        "server_header_transformation: PASS_THROUGH, preserve_external_request_id: true, always_set_request_id_in_response: true, "
          + "xff_num_trusted_hops: 1, via: edge, strip_any_host_port: true, merge_slashes: true"))
    let responses = try await Mesh.run(filter, Self.echo()) { mesh in
      [80, 81].map {
        mesh.response(at: $0, to: Mesh.get("\(host):\($0)", "/a//b", "x-request-id: mine", "x-forwarded-for: 192.0.2.7"))
      }
    }
    for line in ["GET /a/b ", "host: \(host)\r\n", "x-request-id: mine", "x-envoy-external-address: 192.0.2.7", "via: edge"] {
      #expect(responses.map { Self.text($0).contains(line) } == [true, false], "\(line)")
    }
    #expect(responses.map { $0?.header("server") == "istio-envoy" } == [false, true])
    #expect(responses.map { $0?.header("x-request-id") } == ["mine", nil])
  }

  @Test(arguments: Mesh.hosts) func `a workload's patch holds before its policies, on either node`(host: String) async throws {
    let fields =
      "merge_slashes: true, path_with_escaped_slashes_action: REJECT_REQUEST, max_request_headers_kb: 2, "
      + "local_reply_config: {body_format: {text_format: 'no: %LOCAL_REPLY_BODY%'}}"
    let denial = ConfiguredMesh.policy("admin", "action: DENY, rules: [{to: [{operation: {paths: [/admin]}}]}]")
    let responses = try await Mesh.run(Mesh.filter(Mesh.manager(fields, "SIDECAR_INBOUND", port: 0)) + denial, Self.echo()) {
      mesh in
      [
        Mesh.get(host), Mesh.get(host, "//admin"), Mesh.get(host, "/a%2Fb"),
        Mesh.get(host, "/", "x: " + String(repeating: "a", count: 3000)),
      ]
      .map(mesh.response(ofClientTo:))
    }
    #expect(responses.map { $0?.status } == [200, 403, 400, 431])
    #expect(Self.text(responses[1]) == "no: RBAC: access denied")
  }

  @Test func `at an outbound port, each request has the settings of the port that it calls`() async throws {
    let origin = Origin { _, wire in
      while case let head = wire.receive(until: "\r\n\r\n"), !head.isEmpty {
        wire.send("HTTP/1.1 \(head.contains("via: out") ? 200 : 500) X\r\ncontent-length: 0\r\n\r\n")
      }
    }
    let filter = Mesh.filter(Mesh.manager("via: out, max_request_headers_kb: 96", "SIDECAR_OUTBOUND"))
    let statuses = try await Mesh.run(filter, origin) { mesh in
      let (client, field) = (TestClient(port: mesh.outbound["client"] ?? 0), "x: " + String(repeating: "a", count: 70 << 10))
      return ["near:80", "near:81"].map { client.request(Mesh.get($0, "/", field))?.status }
    }
    #expect(statuses == [200, 431])
  }

  @Test func `local replies are mapped, and the application's responses are not`() async throws {
    let mappers = """
      [{filter: {and_filter: {filters: [{response_flag_filter: {flags: [NR]}}, \
      {header_filter: {header: {name: accept, string_match: {contains: html}}}}]}}, \
      status_code: 410, headers_to_add: [{header: {key: x-why, value: '%RESPONSE_FLAGS%'}}], \
      body_format_override: {text_format: '<p>%REQ(accept)%', content_type: text/html}}, \
      {filter: {status_code_filter: {comparison: {value: {default_value: 404, runtime_key: k}}}}, body: {inline_string: 'not "here"'}}]
      """
    let format = "{json_format: {code: '%RESPONSE_CODE%', message: '%LOCAL_REPLY_BODY%'}}"
    let filter = Mesh.filter(Mesh.manager("local_reply_config: {mappers: \(mappers), body_format: \(format)}"))
    let responses = try await Mesh.run(filter, Origin.serving { _ in HTTPResponse(status: 404, text: "own") }) { mesh in
      [Mesh.get("nobody", "/", "accept: <html>"), Mesh.get("nobody"), Mesh.get("near")].map { mesh.response(to: $0) }
    }
    #expect(responses.map(Self.text) == ["<p>&#60;html&#62;", "{\"code\":404,\"message\":\"not \\\"here\\\"\"}\n", "own"])
    #expect(responses.map { $0?.status } == [410, 404, 404])
    #expect(responses.prefix(2).map { $0?.header("content-type") } == ["text/html", "application/json"])
    #expect(responses[0]?.header("x-why") == "NR")
  }

  @Test func `timeouts and the number of requests end a connection`() async throws {
    let filter = Mesh.filter(
      Mesh.manager("common_http_protocol_options: {idle_timeout: 0.05s}"),
      Mesh.manager("request_timeout: 0.05s, common_http_protocol_options: {max_requests_per_connection: 1}", port: 81))
    let (idle, slow, last) = try await Mesh.run(filter, Self.echo()) { mesh in
      let wire = Wire.connect(port: mesh.gateways[80] ?? 0)
      let unfinished = "POST / HTTP/1.1\r\nHost: near\r\nContent-Length: 9\r\n\r\nhalf"
      return (wire.hasBytes(within: 10_000), mesh.response(at: 81, to: unfinished), mesh.response(at: 81, to: Mesh.get("near")))
    }
    #expect(idle && slow?.status == 408 && last?.status == 200 && last?.keepsAlive == false)
  }

  @Test func `an HTTP/2 stream and its connection end by their own idle timeouts`() async throws {
    let (silent, isEnded) = try await withGrowingLimit(for: "a first request", fromMilliseconds: 200) {
      limit -> (String, Bool)? in
      let idle = "common_http_protocol_options: {idle_timeout: \(Double(limit) / 1000)s}"
      let filter = Mesh.filter(Mesh.manager("stream_idle_timeout: 0.05s"), Mesh.manager(idle, port: 81))
      return try await Mesh.run(filter, Self.sometimesSilent()) { mesh -> (String, Bool)? in
        let silent = HTTP2Peer.client(port: mesh.gateways[80] ?? 0).request(Mesh.get("near", "/silent")).body
        let peer = HTTP2Peer.client(port: mesh.gateways[81] ?? 0)
        guard peer.request(Mesh.get("near")).status != nil else { return nil }
        return (String(decoding: silent, as: UTF8.self), peer.pump { $0.goAway != nil })
      }
    }
    #expect(silent == "stream timeout" && isEnded)
  }

  @Test(
    .enabled(if: Installed.luaJIT, "LuaJIT is missing"),
    arguments: ["", "stream_idle_timeout: 0.5s", "common_http_protocol_options: {max_stream_duration: 0.5s}"])
  func `a timeout gives a reply while a script holds the response`(setting: String) async throws {
    let origin = Origin { _, wire in
      while !wire.receive(until: "\r\n\r\n").isEmpty { wire.send("HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\n") }
    }
    let script = Mesh.patch(
      "HTTP_FILTER", "ADD", "context: GATEWAY",
      "name: envoy.filters.http.lua, typed_config: {inline_code: 'function envoy_on_response(h) h:body() end'}")
    let limit =
      setting.isEmpty ? Mesh.patch("HTTP_ROUTE", "MERGE", "context: GATEWAY", "route: {timeout: 0.5s}") : Mesh.manager(setting)
    #expect(try await Mesh.run(Mesh.filter(script, limit), origin) { $0.response(to: Mesh.get("near"))?.status } == 504)
  }

  @Test func `a client of the proxy has the idle timeouts of the port that it calls`() async throws {
    let filter = Mesh.filter(
      Mesh.manager("stream_idle_timeout: 0.05s, common_http_protocol_options: {idle_timeout: 0.05s}", "SIDECAR_OUTBOUND"))
    let (status, body, isEnded) = try await Mesh.run(filter, Self.sometimesSilent()) { mesh in
      let port = mesh.outbound["client"] ?? 0
      let status = mesh.response(ofClientTo: Mesh.get("near", "/silent"))?.status
      let body = HTTP2Peer.client(port: port).request(Mesh.get("near", "/silent")).body
      let wire = Wire.connect(port: port)
      wire.send(Mesh.get("near"))
      _ = wire.receive(until: "\r\n\r\nok")
      return (status, String(decoding: body, as: UTF8.self), wire.hasBytes(within: 10_000))
    }
    #expect(status == 504 && body == "stream timeout" && isEnded)
  }

  @Test(arguments: Mesh.hosts) func `a workload finds the client whether or not the gateway appends`(host: String) async throws
  {
    let text =
      "{apiVersion: v1, kind: ConfigMap, metadata: {name: istio, namespace: istio-system}, "
      + "data: {mesh: 'defaultConfig: {gatewayTopology: {numTrustedProxies: 1}}'}}\n---\n"
      + ConfiguredMesh.policy(
        "one", "selector: {matchLabels: {app: \(host)}}, rules: [{from: [{source: {remoteIpBlocks: [10.1.1.1]}}]}]")
    let said = ["10.1.1.1", "192.0.2.7, 10.1.1.1", "10.1.1.1, 192.0.2.7", "10.1.1.1\r\nx-forwarded-for: 192.0.2.7"]
    let statuses = try await Mesh.run(text + Mesh.filter(Mesh.manager("skip_xff_append: true")), Self.echo()) { mesh in
      [80, 81].map { port in
        said.map {
          mesh.response(at: port, to: Mesh.get(host, "/", "x-forwarded-for: \($0)", "x-envoy-external-address: 10.1.1.1"))?
            .status
        }
      }
    }
    #expect(statuses == [[200, 200, 403, 403], [200, 200, 403, 403]])
  }

  @Test func `the PROXY protocol is required or optional by port`() async throws {
    func patch(_ port: Int, _ fields: String) -> String {
      let config = "typed_config: {\(Mesh.type("filters.listener.proxy_protocol.v3.ProxyProtocol"))\(fields)}"
      return Mesh.patch("LISTENER", "MERGE", "listener: {portNumber: \(port)}", "listener_filters: [{name: proxy, \(config)}]")
    }
    let filter = Mesh.filter(patch(80, ""), patch(81, ", allow_requests_without_proxy_protocol: true"))
    let texts = try await Mesh.run(filter, Self.echo()) { mesh in
      [80, 81].flatMap { port in
        ["PROXY TCP4 192.0.2.7 127.0.0.1 5 80\r\n", ""].map { Self.text(mesh.response(at: port, to: $0 + Mesh.get("near"))) }
      }
    }
    #expect(texts.map(\.isEmpty) == [false, true, false, false])
    #expect(texts.map { $0.contains("x-forwarded-for: 192.0.2.7") } == [true, false, true, false])
  }

  @Test(arguments: ["GATEWAY", "SIDECAR_INBOUND"], Mesh.hosts)
  func `the buffer filter limits bodies and gives them a length`(context: String, host: String) async throws {
    let filter = Mesh.filter(
      Mesh.patch("HTTP_FILTER", "INSERT_FIRST", "context: \(context)", "name: envoy.buffer, config: {max_request_bytes: 5}"),
      Mesh.patch(
        "HTTP_ROUTE", "MERGE", "context: GATEWAY, routeConfiguration: {vhost: {route: {name: own}}}",
        "typed_per_filter_config: {envoy.filters.http.buffer: {buffer: {max_request_bytes: 6}}}"))
    let origin = Origin { _, wire in
      let request = wire.receive(until: "abcd")
      wire.send("HTTP/1.1 200 OK\r\nconnection: close\r\n\r\n" + request)
      wire.endWriting()
      _ = wire.receiveAll()
    }
    let responses = try await Mesh.run(filter, origin) { mesh in
      let (sized, chunked) = ("Content-Length: 6\r\n\r\nxxabcd", "Transfer-Encoding: chunked\r\n\r\n2\r\nab\r\n")
      return [
        ("/", sized), ("/own", sized), ("/", chunked + "2\r\ncd\r\n0\r\n\r\n"), ("/", chunked + "4\r\ncdef\r\n0\r\n\r\n"),
      ].map {
        mesh.response(to: "POST \($0.0) HTTP/1.1\r\nHost: \(host)\r\n\($0.1)")
      }
    }
    #expect(responses.map { $0?.status } == [413, context == "GATEWAY" ? 200 : 413, 200, 413])
    #expect(Self.text(responses[2]).contains("content-length: 4\r\n"))
  }

  @Test func `an access log has the requests of its listener that pass its filter`() async throws {
    final class Lines: Sendable { let bytes = Mutex<[UInt8]>([]) }
    let lines = Lines()
    var options = ProxyOptions()
    options.openLog = { _ in { new in lines.bytes.withLock { $0 += new } } }
    let log =
      "{filter: {status_code_filter: {comparison: {op: GE, value: {default_value: 400}}}}, typed_config: "
      + "{\(Mesh.type("access_loggers.stream.v3.StdoutAccessLog")), log_format: {text_format: '%REQ(:PATH)%;'}}}"
    try await Mesh.run(Mesh.filter(Mesh.manager("access_log: [\(log)]")), Self.echo(), options: options) { mesh in
      for (port, request) in [
        (80, Mesh.get("near", "/good")), (80, Mesh.get("nobody", "/bad")), (81, Mesh.get("nobody", "/other")),
      ] {
        _ = mesh.response(at: UInt16(port), to: request)
      }
    }
    #expect(lines.bytes.withLock { String(decoding: $0, as: UTF8.self) } == "/bad;")
  }

  @Test func `header names keep their case across nodes, or get capitals`() async throws {
    let origin = Origin { _, wire in
      let head = wire.receive(until: "\r\n\r\n")
      wire.send("HTTP/1.1 200 OK\r\nconnection: close\r\nx-own: 1\r\ncontent-length: \(head.utf8.count)\r\n\r\n" + head)
    }
    let filter = Mesh.filter(
      Mesh.manager("http_protocol_options: {header_key_format: {stateful_formatter: {name: preserve_case}}}"),
      Mesh.manager("http_protocol_options: {header_key_format: {proper_case_words: {}}}", port: 81))
    let texts = try await Mesh.run(filter, origin) { mesh in
      [80, 81].map { port in
        let wire = Wire.connect(port: mesh.gateways[UInt16(port)] ?? 0)
        wire.send(Mesh.get("far", "/", "X-MiXed: 1", "Connection: close"))
        return wire.receiveAll()
      }
    }
    #expect(texts.map { $0.contains("X-MiXed: 1") } == [true, false])
    #expect(texts.map { $0.contains("X-Own: 1") } == [false, true])
  }
}
