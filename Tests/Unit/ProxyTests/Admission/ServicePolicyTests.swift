import HTTPCodec
import Proxy
import SnapshotModel
import Testing

/// Policies whose `targetRefs` name services, or the class of waypoints.
@Suite("Policies of services", .serialized) struct ServicePolicyTests {
  private static func policy(_ name: String, _ kind: String, _ target: String, _ spec: String, namespace: String = "default")
    -> String
  {
    let group =
      [
        "ServiceEntry": "networking.istio.io", "GatewayClass": "gateway.networking.k8s.io",
        "Gateway": "gateway.networking.k8s.io",
      ][
        kind] ?? "''"
    return ConfiguredMesh.policy(
      name, "targetRefs: [{group: \(group), kind: \(kind), name: \(target)}], \(spec)", namespace: namespace)
  }
  private static let onlyPublic = "rules: [{to: [{operation: {paths: [/public]}}]}]"

  private static let edge =
    ConfiguredMesh.object(
      "networking.istio.io/v1", "Gateway", "edge",
      "selector: {app: gateway}, servers: [{port: {number: 8080, name: http, protocol: HTTP}, hosts: ['*']}]")
    + ConfiguredMesh.object(
      "networking.istio.io/v1", "VirtualService", "edge",
      "hosts: ['*'], gateways: [edge], http: [{route: [{destination: {host: reviews}}]}]")

  @Test func `a policy of a Service holds for calls to it from everywhere, and for no other service`() async throws {
    let (reviews, ratings) = (Origin.text("reviews"), Origin.text("ratings"))
    // Another name for the same workload.
    let other = ConfiguredMesh.object(
      "v1", "Service", "open", "selector: {app: reviews}, ports: [{name: http, port: 80, targetPort: \(reviews.port)}]")
    let applications: [ConfiguredMesh.Application] = [
      .client(), .client("far", on: "n2"), .gateway(), .server("reviews", reviews), .server("ratings", ratings),
    ]
    let text = Self.edge + other + Self.policy("public", "Service", "reviews", Self.onlyPublic)
    let statuses = try await ConfiguredMesh.run(text, applications) { mesh in
      [
        mesh.ask("client", "reviews/public"), mesh.ask("client", "reviews/x"), mesh.ask("far", "reviews/public"),
        mesh.ask("far", "reviews/x"), mesh.ask(gateway: 8080, "any/public"), mesh.ask(gateway: 8080, "any/x"),
        mesh.ask("client", "ratings/x"), mesh.ask("far", "ratings/x"), mesh.ask("client", "open/x"), mesh.ask("far", "open/x"),
        // This names no service.
        mesh.ask("client", "127.0.0.1:\(reviews.port)/x"),
      ]
    }
    #expect(statuses == [200, 403, 200, 403, 200, 403, 200, 200, 200, 200, 403])
  }

  @Test func `the service's policies and the workload's have to agree`() async throws {
    let text =
      Self.policy("public", "Service", "reviews", Self.onlyPublic)
      + ConfiguredMesh.policy("readers", "rules: [{to: [{operation: {methods: [GET]}}]}]", of: "reviews")
    let heads = ["GET /public", "GET /x", "POST /public"].map { "\($0) HTTP/1.1\r\nHost: reviews\r\nContent-Length: 0\r\n" }
    let statuses = try await ConfiguredMesh.run(text, [.client(), .server("reviews", Origin.text("here"))]) { mesh in
      heads.map { mesh.ask("client", $0) }
    }
    #expect(statuses == [200, 403, 403])
  }

  @Test func `a policy of a ServiceEntry is asked before a call leaves the mesh`() async throws {
    let outside = Origin.text("outside")
    let (shop, any) = ("shop.example", "any.example")
    let text =
      ConfiguredMesh.object(
        "networking.istio.io/v1", "ServiceEntry", "shop",
        "hosts: [\(shop)], resolution: STATIC, endpoints: [{address: 127.0.0.1}], "
          + "ports: [{number: 80, name: http, protocol: HTTP, targetPort: \(outside.port)}]")
      + ConfiguredMesh.object(
        "networking.istio.io/v1", "ServiceEntry", "any",
        "hosts: [\(any)], resolution: STATIC, endpoints: [{address: 127.0.0.1}], "
          + "ports: [{number: 80, name: http, protocol: HTTP, targetPort: \(outside.port)}]")
      + Self.policy(
        "buyers", "ServiceEntry", "shop",
        "rules: [{from: [{source: {principals: [cluster.local/ns/default/sa/client]}}], to: [{operation: {paths: [/public]}}]}]"
      )
    let statuses = try await ConfiguredMesh.run(text, [.client(), .client("other")]) { mesh in
      [("client", "\(shop)/public"), ("client", "\(shop)/x"), ("other", "\(shop)/public"), ("other", "\(any)/x")].map {
        mesh.ask($0, $1)
      }
    }
    #expect(statuses == [200, 403, 403, 200])
    #expect(outside.requests.count == 2)
  }

  @Test func `an authorizer decides about calls that leave the mesh, and the audit log says so`() async throws {
    let (outside, lines) = (Origin.text("outside"), LogLines())
    let authorizer = Origin.serving { request in
      HTTPResponse(status: request.path == "/public" ? 200 : 403, headers: [], body: [])
    }
    let provider = "{name: own, envoyExtAuthzHttp: {service: auth.default.svc.cluster.local, port: 80}}"
    let text =
      "{apiVersion: v1, kind: ConfigMap, metadata: {name: istio, namespace: istio-system}, "
      + "data: {mesh: 'extensionProviders: [\(provider)]'}}\n---\n"
      + ConfiguredMesh.object(
        "networking.istio.io/v1", "ServiceEntry", "shop",
        "hosts: [shop.example], resolution: STATIC, endpoints: [{address: 127.0.0.1}], "
          + "ports: [{number: 80, name: http, protocol: HTTP, targetPort: \(outside.port)}]")
      + Self.policy("buyers", "ServiceEntry", "shop", "action: CUSTOM, provider: {name: own}, rules: [{}]")
      + Self.policy("seen", "ServiceEntry", "shop", "action: AUDIT, rules: [{}]")
    var options = ProxyOptions()
    options.auditLog = { lines.add($0) }
    let statuses = try await ConfiguredMesh.run(text, [.client(), .server("auth", authorizer)], options: options) { mesh in
      ["public", "x"].map { mesh.ask("client", "shop.example/\($0)") }
    }
    #expect(statuses == [200, 403])
    #expect(outside.requests.count == 1 && authorizer.requests.count == 2)
    let written = lines.text.split(separator: "\n")
    #expect(written.count == 2 && written.allSatisfy { $0.contains(#""destination_service":"shop.example""#) }, "\(written)")
    #expect(written.first?.contains("default/seen") == true && written.last?.contains(#""action":"CUSTOM""#) == true)
  }

  @Test func `the class of waypoints stands for all services, in the root namespace alone`() async throws {
    let deny = "action: DENY, rules: [{to: [{operation: {paths: [/admin]}}]}]"
    for (namespace, status) in [("istio-system", 403), ("default", 200)] {
      let text = Self.edge + Self.policy("admin", "GatewayClass", "istio-waypoint", deny, namespace: namespace)
      let statuses = try await ConfiguredMesh.run(text, [.client(), .gateway(), .server("reviews", Origin.text("here"))]) {
        mesh in
        [mesh.ask("client", "reviews/admin"), mesh.ask("client", "reviews/x"), mesh.ask(gateway: 8080, "any/admin")]
      }
      #expect(statuses == [status, 200, status])
    }
  }

  @Test func `a policy of a waypoint is for the services that are enrolled in it`() async throws {
    let enrolled = """
      {apiVersion: v1, kind: Service, metadata: {name: enrolled, labels: {istio.io/use-waypoint: guard}}, \
      spec: {selector: {app: ratings}, ports: [{name: http, port: 80}]}}
      ---

      """
    let text = enrolled + Self.policy("all", "Gateway", "guard", "action: DENY, rules: [{}]")
    let applications: [ConfiguredMesh.Application] = [
      .client(), .server("reviews", Origin.text("here")), .server("ratings", Origin.text("here")),
    ]
    let statuses = try await ConfiguredMesh.run(text, applications) { mesh in
      ["enrolled/", "reviews/", "ratings/"].map { mesh.ask("client", $0) }
    }
    #expect(statuses == [403, 200, 200])
  }

  @Test func `tokens are verified for a Service that a RequestAuthentication targets`() async throws {
    let keys = "jwks: '{\"keys\": [{\"kty\": \"oct\", \"k\": \"AAAA\"}]}'"
    let text = ConfiguredMesh.object(
      "security.istio.io/v1", "RequestAuthentication", "tokens",
      "targetRefs: [{group: '', kind: Service, name: reviews}], jwtRules: [{issuer: a, \(keys), presence: REQUIRED}]")
    let applications: [ConfiguredMesh.Application] = [
      .client(), .client("far", on: "n2"), .server("reviews", Origin.text("here")), .server("ratings", Origin.text("here")),
    ]
    let statuses = try await ConfiguredMesh.run(text, applications) { mesh in
      [mesh.ask("client", "reviews/"), mesh.ask("far", "reviews/"), mesh.ask("client", "ratings/")]
    }
    #expect(statuses == [401, 401, 200])
  }

  @Test func `no DestinationRule leads past the node of a workload`() async throws {
    let disabled = ConfiguredMesh.object(
      "networking.istio.io/v1", "DestinationRule", "reviews", "host: reviews, trafficPolicy: {tls: {mode: DISABLE}}")
    let origin = Origin.text("here")
    let statuses = try await ConfiguredMesh.run(
      disabled + ConfiguredMesh.policy("public", Self.onlyPublic, of: "reviews"),
      [.client(), .client("far", on: "n2"), .server("reviews", origin)]
    ) { mesh in
      ["client", "far"].flatMap { name in ["reviews/public", "reviews/x"].map { mesh.ask(name, $0) } }
    }
    #expect(statuses == [200, 403, 200, 403])
    #expect(origin.requests.count == 2)
  }
}
