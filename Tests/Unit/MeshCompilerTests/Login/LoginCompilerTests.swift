import MeshObjects
import SnapshotModel
import Testing

@testable import MeshCompiler

@Suite struct LoginCompilerTests {
  private static func object(_ version: String, _ kind: String, _ name: String, _ spec: String) -> String {
    let parts = name.split(separator: "/")
    return
      "{apiVersion: \(version), kind: \(kind), metadata: {namespace: \(parts[0]), name: \(parts[1])}, spec: {\(spec)}}\n---\n"
  }

  private static func gateway(_ name: String, host: String) -> String {
    object(
      "networking.istio.io/v1", "Gateway", "default/\(name)",
      "selector: {istio: ingressgateway}, servers: [{port: {number: 8080, name: \(name), protocol: HTTP}, hosts: ['\(host)']}]")
  }

  private static let forward = "route: [{destination: {host: web.default.svc.cluster.local}}]"

  private static func routes(_ name: String, host: String, at gateway: String, _ rule: String = forward) -> String {
    object(
      "networking.istio.io/v1", "VirtualService", name, "hosts: ['\(host)'], gateways: [default/\(gateway)], http: [{\(rule)}]")
  }

  private static func policy(_ name: String, _ target: String, secret: String = "keys") -> String {
    object(
      "gateway.envoyproxy.io/v1alpha1", "SecurityPolicy", name,
      "targetRefs: [{\(target)}], apiKeyAuth: {credentialRefs: [{name: \(secret)}], extractFrom: [{headers: [key]}]}")
  }

  private static let door = "group: networking.istio.io, kind: Gateway, name: door"

  private func snapshot(_ parts: String..., labels: [String: String] = [:], teams: Set<String> = []) throws -> MeshSnapshot {
    let secrets = ["default", "shop"].map {
      "{apiVersion: v1, kind: Secret, metadata: {name: keys, namespace: \($0)}, stringData: {a: b}}\n---\n"
    }
    var compiler = SnapshotCompiler(settings: try Fixture.settings())
    compiler.use(teams: teams)
    compiler.replace(objects: Fixture.stored((secrets + parts).joined()))
    let all = labels.merging(["istio": "ingressgateway"]) { $1 }
    compiler.replace(workloads: [try Fixture.workload(nil, namespace: "istio-system", labels: all, isGateway: true)])
    return compiler.compile(revision: 1, registryVersion: 1).snapshot
  }

  /// For each route, by the name of its object: the name of its policy, `500` or `open`.
  private func guards(_ snapshot: MeshSnapshot) -> [String: String] {
    var found: [String: String] = [:]
    for listener in snapshot.gateways {
      for host in listener.table.ports[0].virtualHosts {
        for route in host.routes {
          let logins = listener.access.logins
          let login = logins?.login(of: route.origin, at: host.domains[0]).flatMap { logins?.all[$0] }
          found[route.origin?.name ?? ""] = login.map { $0.problem == nil ? $0.policy : "500" } ?? "open"
        }
      }
    }
    return found
  }

  @Test func `the most specific policy wins, and a Gateway's holds only for its own routes`() throws {
    let compiled = try snapshot(
      Self.gateway("door", host: "*"), Self.gateway("side", host: "a.test"),
      Self.routes("default/a", host: "a.test", at: "door"),
      Self.routes("default/b", host: "b.test", at: "door"),
      Self.routes("default/c", host: "a.test", at: "side", "match: [{uri: {prefix: /c}}], \(Self.forward)"),
      Self.policy("default/wide", Self.door), Self.policy("default/own", "kind: VirtualService, name: b"),
      Self.policy("default/younger", "kind: VirtualService, name: b"))
    #expect(guards(compiled) == ["a": "default/wide", "b": "default/own", "c": "open"])
  }

  @Test func `a delegate has the login of its root`() throws {
    let compiled = try snapshot(
      Self.gateway("door", host: "*"), Self.routes("default/a", host: "a.test", at: "door", "delegate: {name: part}"),
      Self.object("networking.istio.io/v1", "VirtualService", "default/part", "http: [{\(Self.forward)}]"),
      Self.policy("default/own", "kind: VirtualService, name: a"))
    #expect(guards(compiled) == ["part": "default/own"])
  }

  @Test func `a missing Secret and a renamed rule close their routes`() throws {
    func route(_ name: String) -> String {
      Self.object(
        "gateway.networking.k8s.io/v1", "HTTPRoute", "default/\(name)",
        "parentRefs: [{name: edge}], hostnames: [\(name).test], rules: [{name: new, backendRefs: [{name: web, port: 80}]}]")
    }
    let compiled = try snapshot(
      Self.object(
        "gateway.networking.k8s.io/v1", "Gateway", "default/edge",
        "gatewayClassName: istio, listeners: [{name: http, port: 8080, protocol: HTTP}]"),
      route("a"), route("b"), route("c"), Self.policy("default/a", "kind: HTTPRoute, name: a", secret: "gone"),
      Self.policy("default/b", "kind: HTTPRoute, name: b, sectionName: old"))
    #expect(guards(compiled) == ["a": "500", "b": "500", "c": "open"])
  }

  @Test func `a ListenerSet has its own login, and else that of its Gateway`() throws {
    let api = "gateway.networking.k8s.io/v1"
    func host(_ name: String) -> String {
      Self.object(
        api, "ListenerSet", "default/\(name)",
        "parentRef: {name: edge}, listeners: [{name: http, port: 8080, protocol: HTTP, hostname: \(name).test}]")
        + Self.object(
          api, "HTTPRoute", "default/\(name)",
          "parentRefs: [{kind: ListenerSet, name: \(name)}], rules: [{backendRefs: [{name: web, port: 80}]}]")
    }
    let objects =
      Self.object(
        api, "Gateway", "default/edge",
        "gatewayClassName: istio, allowedListeners: {namespaces: {from: Same}}, listeners: [{name: http, port: 8081, protocol: HTTP}]"
      )
      + host("a") + host("b") + Self.policy("default/own", "kind: ListenerSet, name: a")
    #expect(guards(try snapshot(objects)) == ["a": "default/own", "b": "open"])
    let wide = Self.policy("default/wide", "kind: Gateway, name: edge")
    #expect(guards(try snapshot(objects, wide)) == ["a": "default/own", "b": "default/wide"])
  }

  @Test func `a team neither replaces the login of a shared Gateway nor gives claims to its policies`() throws {
    let own = "route: [{destination: {host: web.shop.svc.cluster.local}}]"
    let objects =
      Self.gateway("door", host: "shop/a.test") + Self.routes("shop/a", host: "a.test", at: "door", own)
      + Self.policy("shop/own", "kind: VirtualService, name: a")
    let alone = try snapshot(objects, teams: ["shop"])
    #expect(guards(alone) == ["a": "shop/own"])
    #expect(alone.gateways.first?.access.logins?.guests == [0])
    #expect(guards(try snapshot(objects, Self.policy("default/wide", Self.door), teams: ["shop"])) == ["a": "500"])
  }

  @Test func `an Envoy answers 500 on guarded routes and serves the others`() throws {
    let compiled = try snapshot(
      Self.gateway("door", host: "*"), Self.routes("default/a", host: "a.test", at: "door"),
      Self.routes("default/b", host: "b.test", at: "door"), Self.policy("default/own", "kind: VirtualService, name: a"),
      labels: ["xds.mesh-node/role": "envoy-gateway"])
    let routes = try #require(compiled.envoyGateways.first).table.ports[0].virtualHosts.flatMap(\.routes)
    let closed = routes.filter { if case .directResponse(500, _) = $0.action { true } else { false } }
    #expect(routes.count == 2 && closed.map(\.origin?.name) == ["a"])
  }
}
