import HTTPCodec
import MeshObjects
import Proxy
import SnapshotModel
import TestSupport
import Testing

/// Ways by which a call got past a guard, or a guard took its node down.
@Suite("Guards that must hold", .serialized) struct GuardBypassTests {
  private static func settings(_ text: String) -> String {
    "{apiVersion: v1, kind: ConfigMap, metadata: {name: istio, namespace: istio-system}, data: {mesh: '\(text)'}}\n---\n"
  }

  private static func providers(_ names: String...) -> String {
    let list = names.map { "{name: \($0), envoyExtAuthzHttp: {service: \($0).default.svc.cluster.local, port: 80}}" }
    return settings("extensionProviders: [\(list.joined(separator: ", "))]")
  }

  private static func custom(_ workload: String, asks provider: String) -> String {
    ConfiguredMesh.policy("of-\(workload)", "action: CUSTOM, provider: {name: \(provider)}, rules: [{}]", of: workload)
  }

  private static let edge =
    ConfiguredMesh.object(
      "networking.istio.io/v1", "Gateway", "edge",
      "selector: {app: gateway}, servers: [{port: {number: 8080, name: http, protocol: HTTP}, hosts: ['*']}]")
    + ConfiguredMesh.object(
      "networking.istio.io/v1", "VirtualService", "edge",
      "hosts: ['*'], gateways: [edge], http: [{route: [{destination: {host: shop}}]}]")

  @Test(arguments: ["n1", "n2"])
  func `authorizers that ask each other deny the call, and a chain of them decides`(node: String) async throws {
    for isCircle in [true, false] {
      let (a, b, c) = (Origin.text("a"), Origin.text("b"), Origin.text("c"))
      let text =
        Self.providers("a", "b", "c") + Self.custom("a", asks: "b") + Self.custom("b", asks: isCircle ? "a" : "c")
      let applications: [ConfiguredMesh.Application] = [.client(), .server("a", a), .server("b", b, on: node), .server("c", c)]
      let status = try await ConfiguredMesh.run(text, applications) { $0.ask("client", "a/") }
      #expect(status == (isCircle ? 403 : 200))
      #expect([a, b, c].map(\.requests.count) == (isCircle ? [0, 0, 0] : [1, 1, 1]))
    }
  }

  @Test func `the policy that closes a circle of authorizers gets a warning`() {
    func codes(_ text: String) -> [String] {
      var input = AnalysisInput()
      input.add(ConfigSource(name: "test.yaml", bytes: Array((Self.providers("a", "b", "c") + text).utf8)))
      return Analyzer.all.flatMap { $0.findings(in: input) }.filter { $0.code == "MESH0020" }.map(\.object)
    }
    let first = Self.custom("a", asks: "b")
    #expect(codes(first + Self.custom("b", asks: "a")) == ["of-a", "of-b"].map { "AuthorizationPolicy default/\($0)" })
    #expect(codes(first + Self.custom("b", asks: "c") + Self.custom("c", asks: "c")).isEmpty)
  }

  @Test func `fields that an authorizer names for removal do not reach the application`() async throws {
    let shop = Origin.text("shop")
    let authorizer = Origin.serving { _ in
      let removal = HTTPField("X-Envoy-Auth-Headers-To-Remove", "Authorization, x-key,host")
      return HTTPResponse(status: 200, headers: [removal], body: [])
    }
    let text = Self.providers("auth") + Self.custom("shop", asks: "auth")
    let status = try await ConfiguredMesh.run(text, [.client(), .server("shop", shop), .server("auth", authorizer)]) {
      $0.ask("client", "GET / HTTP/1.1\r\nHost: shop\r\nAuthorization: Basic x1\r\nX-Key: x1\r\nX-Other: kept\r\n")
    }
    let received = try #require(shop.requests.first).lowercased()
    #expect(status == 200 && !received.contains("x1") && received.contains("x-other: kept") && received.contains("host: shop"))
  }

  @Test(arguments: [(0, "127.0.0.1"), (1, "203.0.113.9"), (3, "127.0.0.1")])
  func `a gateway tells the client's address, which a policy can deny`(hops: Int, address: String) async throws {
    let shop = Origin.text("shop")
    let condition = "when: [{key: 'request.headers[x-envoy-external-address]', values: [\(address)]}]"
    let text =
      Self.edge + Self.settings("defaultConfig: {gatewayTopology: {numTrustedProxies: \(hops)}}")
      + ConfiguredMesh.policy("blocked", "action: DENY, rules: [{to: [{operation: {paths: [/a]}}], \(condition)}]", of: "shop")
    let fields = "Host: shop\r\nX-Forwarded-For: 192.0.2.1, 203.0.113.9\r\nX-Envoy-External-Address: 192.0.2.2\r\n"
    let statuses = try await ConfiguredMesh.run(text, [.gateway(), .server("shop", shop, on: "n2")]) { mesh in
      ["a", "b"].map { mesh.ask(gateway: 8080, "GET /\($0) HTTP/1.1\r\n\(fields)") }
    }
    #expect(statuses == [403, 200])
    #expect(shop.requests.first?.contains("x-envoy-external-address: \(address)\r\n") == true)
  }

  @Test(arguments: [0, 1])
  func `a gateway replaces forwarding headers, unless it trusts a proxy`(hops: Int) async throws {
    let shop = Origin.text("shop")
    let names = [
      "X-Real-IP", "Forwarded", "X-Forwarded-For", "True-Client-IP", "X-Forwarded-Host", "X-Original-URL", "X_Real_IP",
      "CF-Connecting-IP", "Proxy-Client-IP", "WL-Proxy-Client-IP",
    ]
    let fields: String = names.map { "\($0): forged\r\n" }.joined() + "CDN-Loop: other\r\n"
    let text = Self.edge + Self.settings("defaultConfig: {gatewayTopology: {numTrustedProxies: \(hops)}}")
    let hosts = [("shop", 80), ("shop.test:8443", 8443)]
    _ = try await ConfiguredMesh.run(text, [.gateway(), .server("shop", shop)]) { mesh in
      let client = TestClient(port: mesh.gateways[8080] ?? 0)
      return hosts.map { client.request("GET / HTTP/1.1\r\nHost: \($0.0)\r\n\(fields)\r\n")?.status }
    }
    try #require(shop.requests.count == hosts.count)
    for (request, (host, port)) in zip(shop.requests, hosts) {
      #expect(request.ranges(of: "forged").count == (hops == 0 ? 0 : names.count), "\(request)")
      let own = [
        "x-real-ip: 127.0.0.1", "x-forwarded-for: 127.0.0.1", "x-forwarded-host: \(host)", "x-forwarded-port: \(port)",
        "cdn-loop: other, mesh-node",
      ]
      for line in own { #expect(request.contains("\(line)\r\n") == (hops == 0), "\(line) in \(request)") }
    }
  }

  @Test func `naming another Service gets no call past the policy of the one that it is for`() async throws {
    let (shop, other) = (Origin.text("shop"), Origin.text("other"))
    let open = ConfiguredMesh.object(
      "v1", "Service", "open", "selector: {app: shop}, ports: [{name: http, port: 80, targetPort: \(shop.port)}]")
    let closed = ConfiguredMesh.policy(
      "closed", "targetRefs: [{group: '', kind: Service, name: shop}], action: DENY, rules: [{}]")
    // The caller's node then says `open` of a request for `shop`.
    let detour = ConfiguredMesh.object(
      "networking.istio.io/v1", "VirtualService", "detour", "hosts: [shop], http: [{route: [{destination: {host: open}}]}]")
    let applications: [ConfiguredMesh.Application] = [
      .client(), .client("far", on: "n2"), .server("shop", shop), .server("other", other),
    ]
    let statuses = try await ConfiguredMesh.run(open + closed + detour, applications) { mesh in
      ["client", "far"].flatMap { client in
        ["shop/", "shop.default/", "SHOP.default.svc.cluster.local.:80/", "open/"].map { mesh.ask(client, $0) }
      }
    }
    #expect(statuses == [403, 403, 403, 200, 403, 403, 403, 200])
  }

  @Test(arguments: ["n1", "n2"])
  func `a mirror to another Service gets no copy past the policy of the one that its host names`(node: String) async throws {
    let (shop, other) = (Origin.text("shop"), Origin.text("other"))
    let open = ConfiguredMesh.object(
      "v1", "Service", "open", "selector: {app: shop}, ports: [{name: http, port: 80, targetPort: \(shop.port)}]")
    let closed = ConfiguredMesh.policy(
      "closed", "targetRefs: [{group: '', kind: Service, name: shop}], action: DENY, rules: [{}]")
    let copies = ConfiguredMesh.object(
      "networking.istio.io/v1", "VirtualService", "copies",
      "hosts: [shop, other], http: [{route: [{destination: {host: other}}], mirror: {host: open}}]")
    let applications: [ConfiguredMesh.Application] = [.client(on: node), .server("shop", shop), .server("other", other)]
    let statuses = try await ConfiguredMesh.run(open + closed + copies, applications) { mesh in
      defer { try? eventually("the second copy") { shop.requests.contains { $0.hasPrefix("GET /second") } } }
      return ["shop/first", "other/second"].map { mesh.ask("client", $0) }
    }
    #expect(statuses == [200, 200])
    #expect(shop.requests.map { $0.hasPrefix("GET /second") } == [true])
  }

  @Test func `a gateway mirrors no request that its authorizer refuses`() async throws {
    let (shop, other) = (Origin.text("shop"), Origin.text("other"))
    let authorizer = Origin.serving { HTTPResponse(status: $0.path == "/allowed" ? 200 : 403, headers: [], body: []) }
    let text =
      Self.providers("auth") + Self.custom("gateway", asks: "auth")
      + Self.edge.replacing("{host: shop}}]", with: "{host: shop}}], mirror: {host: other}")
    let applications: [ConfiguredMesh.Application] = [
      .gateway(), .server("shop", shop), .server("other", other), .server("auth", authorizer),
    ]
    let statuses = try await ConfiguredMesh.run(text, applications) { mesh in
      defer { try? eventually("the copy") { other.requests.contains { $0.hasPrefix("GET /allowed") } } }
      return ["shop/refused", "shop/allowed"].map { mesh.ask(gateway: 8080, $0) }
    }
    #expect(statuses == [403, 200])
    #expect(other.requests.map { $0.hasPrefix("GET /allowed") } == [true])
  }
}
