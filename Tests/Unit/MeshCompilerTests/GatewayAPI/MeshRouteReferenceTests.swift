import Testing

@testable import MeshCompiler
@testable import MeshObjects
@testable import SnapshotModel

/// Backends of another namespace: a route of the mesh needs no grant, since every client may call them itself (GEP-1294).
@Suite struct MeshRouteReferenceTests {
  private static func service(_ name: String, _ namespace: String) -> String {
    """
    apiVersion: v1
    kind: Service
    metadata: {name: \(name), namespace: \(namespace)}
    spec: {ports: [{port: 80, name: http}, {port: 3306, name: mysql}]}
    ---

    """
  }
  private static let services = service("web", "provider") + service("api", "other")

  private static func route(_ kind: String, namespace: String, _ parents: String, _ rule: String) -> String {
    """
    apiVersion: gateway.networking.k8s.io/\(kind == "TCPRoute" ? "v1alpha2" : "v1")
    kind: \(kind)
    metadata: {name: r, namespace: \(namespace)}
    spec: {parentRefs: [\(parents)], rules: [{\(rule)}]}
    ---

    """
  }
  private static func parent(_ port: Int) -> String {
    "{group: '', kind: Service, name: web, namespace: provider, port: \(port)}"
  }
  private static func backend(_ port: Int) -> String { "{name: api, namespace: other, port: \(port)}" }

  @Test(arguments: [("HTTPRoute", "consumer"), ("HTTPRoute", "provider"), ("GRPCRoute", "consumer"), ("GRPCRoute", "provider")])
  func `requests of the mesh reach a backend and a mirror of another namespace`(kind: String, namespace: String) throws {
    let mirror = "filters: [{type: RequestMirror, requestMirror: {backendRef: \(Self.backend(80))}}]"
    let text = Self.route(kind, namespace: namespace, Self.parent(80), "\(mirror), backendRefs: [\(Self.backend(80))]")
    let snapshot = try Fixture.compile(Self.services + text, [Fixture.workload("client", namespace: "consumer")]).snapshot
    let route = try #require(snapshot.routes("web.provider.svc.cluster.local", 80).first)
    #expect(route.destinations == ["outbound|80||api.other.svc.cluster.local=1"])
    #expect(route.mirrors.map { $0.cluster != nil } == [true])
  }

  @Test(arguments: ["consumer", "provider"])
  func `so do connections`(namespace: String) throws {
    let text = Self.route("TCPRoute", namespace: namespace, Self.parent(3306), "backendRefs: [\(Self.backend(3306))]")
    let snapshot = try Fixture.compile(Self.services + text, [Fixture.workload("client", namespace: "consumer")]).snapshot
    let port = try #require(snapshot.tcp[0].port(3306))
    let service = try #require(port.services.first { $0.host == "web.provider.svc.cluster.local" })
    let destinations = try #require(service.routes.first).destinations
    #expect(destinations.map(\.clusterName) == ["outbound|3306||api.other.svc.cluster.local"])
    #expect(destinations.allSatisfy { $0.cluster != nil })
  }

  @Test func `of a route with both kinds of parents only the Gateway asks for a grant`() throws {
    let gateway = """
      apiVersion: gateway.networking.k8s.io/v1
      kind: Gateway
      metadata: {name: edge, namespace: consumer}
      spec: {gatewayClassName: istio, listeners: [{name: http, port: 80, protocol: HTTP}]}
      ---

      """
    let parents = "\(Self.parent(80)), {name: edge}"
    let text = gateway + Self.route("HTTPRoute", namespace: "consumer", parents, "backendRefs: [\(Self.backend(80))]")
    let workloads = try [
      Fixture.workload("client", namespace: "consumer"), Fixture.workload(nil, namespace: "istio-system", isGateway: true),
    ]
    let snapshot = try Fixture.compile(Self.services + text, workloads).snapshot
    let objects = Fixture.stored(Self.services + text)
    let status = GatewayAPI.Status(objects: objects, services: snapshot.services, domain: "cluster.local", address: "127.0.0.1")
    let told = DocumentTree(status.status(of: ObjectKey(kind: .httpRoute, namespace: "consumer", name: "r")))
    let reasons = told["parents"].items.map { parent in
      parent["conditions"].items.first { $0["type"].text == "ResolvedRefs" }?["reason"].text
    }
    #expect(reasons == ["ResolvedRefs", "RefNotPermitted"])
    #expect(snapshot.gateways.first?.table.routes("a.test", 80).flatMap(\.destinations) == ["Service other/api=1!"])
  }

  @Test func `so it is with a service that decides about requests`() throws {
    let filter = "{type: ExternalAuth, externalAuth: {protocol: GRPC, grpc: {}, backendRef: \(Self.backend(80))}}"
    let own = "{name: api, namespace: provider, port: 80}"
    let gateway = """
      apiVersion: gateway.networking.k8s.io/v1
      kind: Gateway
      metadata: {name: edge, namespace: provider}
      spec: {gatewayClassName: istio, listeners: [{name: http, port: 80, protocol: HTTP}]}
      ---

      """
    let grant = """
      apiVersion: gateway.networking.k8s.io/v1beta1
      kind: ReferenceGrant
      metadata: {name: g, namespace: other}
      spec: {from: [{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: provider}], to: [{group: '', kind: Service}]}
      ---

      """
    let route = Self.route(
      "HTTPRoute", namespace: "provider", "{name: edge}", "filters: [\(filter)], backendRefs: [\(own)]")
    for (text, isFound) in [(route, false), (route + grant, true)] {
      let all = Self.services + Self.service("api", "provider") + gateway + text
      let workloads = try [Fixture.workload(nil, namespace: "istio-system", isGateway: true)]
      let snapshot = try Fixture.compile(all, workloads).snapshot
      let status = GatewayAPI.Status(
        objects: Fixture.stored(all), services: snapshot.services, domain: "cluster.local", address: "127.0.0.1")
      let told = DocumentTree(status.status(of: ObjectKey(kind: .httpRoute, namespace: "provider", name: "r")))
      let resolved = told["parents"].items.first?["conditions"].items.first { $0["type"].text == "ResolvedRefs" }
      #expect(resolved?["reason"].text == (isFound ? "ResolvedRefs" : "RefNotPermitted"))
      let routes = snapshot.gateways.first?.table.routes("a.test", 80) ?? []
      #expect(routes.flatMap(\.authorizers).map { $0.cluster != nil } == [isFound])
    }
  }
}
