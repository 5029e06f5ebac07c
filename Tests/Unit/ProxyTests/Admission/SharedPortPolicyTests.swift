import HTTPCodec
import TestSupport
import Testing

/// Gateways of one port, each with policies of its own.
@Suite("Policies of gateways that share a port", .serialized) struct SharedPortPolicyTests {
  private static let api = "gateway.networking.k8s.io/v1"

  private static func gateway(_ name: String, host: String? = nil) -> String {
    let hostname = host.map { ", hostname: \($0)" } ?? ""
    return ConfiguredMesh.object(
      api, "Gateway", name, "gatewayClassName: istio, listeners: [{name: a, port: 8080, protocol: HTTP\(hostname)}]")
  }

  private static func route(_ name: String, of gateway: String, host: String? = nil, path: String = "/") -> String {
    let hostnames = host.map { ", hostnames: [\($0)]" } ?? ""
    let match = "matches: [{path: {type: PathPrefix, value: \(path)}}]"
    return ConfiguredMesh.object(
      api, "HTTPRoute", name,
      "parentRefs: [{name: \(gateway)}]\(hostnames), rules: [{\(match), backendRefs: [{name: reviews, port: 80}]}]")
  }

  private static func policy(_ gateway: String, _ spec: String) -> String {
    ConfiguredMesh.policy(
      "of-\(gateway)", "targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: \(gateway)}], \(spec)")
  }

  private static func ask(_ text: String, _ requests: [String]) async throws -> [Int?] {
    let origin = Origin.text("here")
    return try await ConfiguredMesh.run(text, [.gateway(), .server("reviews", origin)]) { mesh in
      requests.map { mesh.ask(gateway: 8080, $0) }
    }
  }

  @Test func `an ALLOW policy of one Gateway admits nothing to the hosts of another`() async throws {
    let hosts = ["a.example/public", "a.example/x", "b.example/public", "b.example/x", "c.example/public"]
    let closed = Self.policy("b", "action: ALLOW") + Self.policy("a", "rules: [{to: [{operation: {paths: [/public]}}]}]")
    // By the hosts of the listeners, and by those of the routes alone.
    let byListener =
      Self.gateway("a", host: "a.example") + Self.gateway("b", host: "b.example") + Self.route("a", of: "a")
      + Self.route("b", of: "b")
    let byRoute =
      Self.gateway("a") + Self.gateway("b") + Self.route("a", of: "a", host: "a.example")
      + Self.route("b", of: "b", host: "b.example")
    for gateways in [byListener, byRoute] {
      #expect(try await Self.ask(gateways + closed, hosts) == [200, 403, 403, 403, 404])
    }
  }

  /// The namespace's Gateway of either API, with a route for the path that answers by a redirect.
  private static func site(_ namespace: String, isIstio: Bool, listening: String, routing host: String, path: String) -> String
  {
    func object(_ version: String, _ kind: String, _ spec: String) -> String {
      ConfiguredMesh.object(version, kind, "door", namespace: namespace, spec)
    }
    guard isIstio else {
      let hostname: String = listening == "*" ? "" : ", hostname: \(listening)"
      return object(api, "Gateway", "gatewayClassName: istio, listeners: [{name: a, port: 8080, protocol: HTTP\(hostname)}]")
        + object(
          api, "HTTPRoute",
          "parentRefs: [{name: door}], hostnames: [\(host)], rules: [{matches: [{path: {value: \(path)}}], "
            + "filters: [{type: RequestRedirect, requestRedirect: {hostname: next.test, statusCode: 301}}]}]")
    }
    return object(
      "networking.istio.io/v1", "Gateway",
      "selector: {app: gateway}, servers: [{port: {number: 8080, name: http, protocol: HTTP}, hosts: ['\(listening)']}]")
      + object(
        "networking.istio.io/v1", "VirtualService",
        "hosts: [\(host)], gateways: [door], http: [{match: [{uri: {prefix: \(path)}}], redirect: {authority: next.test}}]")
  }

  private static let guards: [String] = [
    ConfiguredMesh.policy(
      "office", "rules: [{from: [{source: {ipBlocks: [192.0.2.0/24]}}]}]", of: "gateway", namespace: "staging"),
    ConfiguredMesh.object(
      "networking.istio.io/v1alpha3", "EnvoyFilter", "closed", namespace: "staging",
      "workloadSelector: {labels: {app: gateway}}, configPatches: [{applyTo: HTTP_ROUTE, match: {context: GATEWAY}, "
        + "patch: {operation: INSERT_FIRST, value: {match: {prefix: /}, direct_response: {status: 403}}}}]"),
  ]

  @Test(arguments: [(true, true), (true, false), (false, true), (false, false)], guards)
  func `what selects the gateway guards the hosts of its own namespace`(isIstio: (shop: Bool, staging: Bool), closed: String)
    async throws
  {
    let text =
      Self.site("shop", isIstio: isIstio.shop, listening: "shop.test", routing: "shop.test", path: "/a")
      + Self.site("staging", isIstio: isIstio.staging, listening: "staging.test", routing: "staging.test", path: "/a")
    #expect(try await Self.ask(text + closed, ["shop.test/a", "shop.test/b", "staging.test/a"]) == [301, 404, 403])
  }

  @Test(arguments: [false, true])
  func `on a host that namespaces share it guards its own routes`(isIstio: Bool) async throws {
    let text =
      Self.site("shop", isIstio: isIstio, listening: "*", routing: "both.test", path: "/shop")
      + Self.site("staging", isIstio: isIstio, listening: "*", routing: "both.test", path: "/staging")
    #expect(try await Self.ask(text + Self.guards[0], ["both.test/shop", "both.test/staging"]) == [301, 403])
  }

  @Test func `on a host of several Gateways each one's policies are for its own routes`() async throws {
    let text =
      Self.gateway("a") + Self.gateway("b") + Self.route("a", of: "a", path: "/a") + Self.route("b", of: "b", path: "/b")
      + Self.policy("b", "action: DENY, rules: [{}]")
    #expect(try await Self.ask(text, ["x/a", "x/b", "x/c"]) == [200, 403, 404])
  }

  @Test func `a claim that one Gateway copies into a header leads to no route of another`() async throws {
    let tokens = AdmissionTableTests.objects(of: .jwt, on: .gateway, isTCP: false)
      .replacing(
        AdmissionTableTests.Way.gateway.selector,
        with: "targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: a}]"
      )
      .replacing("issuer: issuer,", with: "issuer: issuer, outputClaimToHeaders: [{header: x-who, claim: iss}],")
    let byHeader = Self.route("b", of: "b").replacing("value: /}", with: "value: /}, headers: [{name: x-who, value: issuer}]")
    let text = Self.gateway("a") + Self.gateway("b") + Self.route("a", of: "a") + tokens
    let request = "GET / HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer \(AdmissionTableTests.token)\r\n"
    #expect(try await Self.ask(text, [request]) == [200])
    #expect(try await Self.ask(text + byHeader, ["x/", request]) == [200, 403])
  }

  @Test(
    .enabled(if: Installed.luaJIT, "LuaJIT is missing"),
    arguments: ["outputClaimToHeaders: [{header: x-who, claim: iss}]", "outputPayloadToHeader: x-who"], [false, true])
  func `only a token's header chooses a route and its filters' settings`(output: String, isSetByScript: Bool) async throws {
    typealias Mesh = PatchedMesh
    let tokens = AdmissionTableTests.objects(of: .jwt, on: .gateway, isTCP: false)
      .replacing("issuer: issuer,", with: "issuer: issuer, \(output),")
    let routes = ConfiguredMesh.object(
      "networking.istio.io/v1", "VirtualService", "who",
      "hosts: [who.test], gateways: [front], http: [{name: admin, match: [{headers: {x-who: {regex: '.+'}}}], "
        + "directResponse: {status: 201}}, {directResponse: {status: 200}}]")
    func script(_ body: String) -> String { "'function envoy_on_request(h) \(body) end'" }
    let usual = script(isSetByScript ? #"h:headers():replace("x-who", "script")"# : "")
    let ofAdmin = script(#"h:respond({[":status"] = "202"})"#)
    let filter = Mesh.filter(
      Mesh.patch(
        "HTTP_FILTER", "INSERT_FIRST", "context: GATEWAY",
        "name: lua, typed_config: {\(Mesh.type("filters.http.lua.v3.Lua")), inline_code: \(usual)}"),
      Mesh.patch(
        "HTTP_ROUTE", "MERGE", "context: GATEWAY, routeConfiguration: {vhost: {route: {name: admin}}}",
        "typed_per_filter_config: {lua: {\(Mesh.type("filters.http.lua.v3.LuaPerRoute")), source_code: {inline_string: \(ofAdmin)}}}"
      ))
    let statuses = try await Mesh.run(tokens + routes + filter, Origin.text("here")) { mesh in
      ["x-who: admin", "Authorization: Bearer \(AdmissionTableTests.token)"].map {
        mesh.response(to: Mesh.get("who.test", "/", $0))?.status
      }
    }
    #expect(statuses == [200, 201])
  }

  @Test func `Istio's Gateway is not the Gateway API's of the same name`() async throws {
    let istio = ConfiguredMesh.object(
      "networking.istio.io/v1", "Gateway", "a",
      "selector: {app: gateway}, servers: [{port: {number: 8080, name: http, protocol: HTTP}, hosts: ['*']}]")
    let rules = ConfiguredMesh.object(
      "networking.istio.io/v1", "VirtualService", "a",
      "hosts: ['*'], gateways: [a], http: [{route: [{destination: {host: reviews}}]}]")
    #expect(try await Self.ask(istio + rules + Self.policy("a", "action: DENY, rules: [{}]"), ["x/"]) == [200])
  }
}
