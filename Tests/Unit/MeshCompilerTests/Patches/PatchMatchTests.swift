import Testing

@testable import MeshCompiler
@testable import SnapshotModel

/// The conditions and the order of patches, as Istio has them.
@Suite struct PatchMatchTests {
  private static let surroundings = """
    {apiVersion: v1, kind: Service, metadata: {name: edge}, spec: {selector: {app: edge}, ports: [{port: 80, targetPort: 8080}]}}
    ---
    apiVersion: networking.istio.io/v1
    kind: Gateway
    metadata: {name: front}
    spec:
      selector: {app: edge}
      servers:
      - {port: {number: 80, name: plain, protocol: HTTP}, hosts: ["*"]}
      - {port: {number: 443, name: a, protocol: HTTPS}, hosts: [a.test], tls: {mode: ISTIO_MUTUAL}}
      - {port: {number: 443, name: b, protocol: HTTPS}, hosts: [b.test], tls: {mode: ISTIO_MUTUAL}}
    ---
    apiVersion: networking.istio.io/v1
    kind: VirtualService
    metadata: {name: front}
    spec:
      hosts: [a.test, b.test]
      gateways: [front]
      http:
      - {name: old, match: [{name: one, uri: {prefix: /old}}], redirect: {uri: /}}
      - {name: rest, route: [{destination: {host: edge}}]}
    ---

    """

  private static func object(_ name: String, in namespace: String = "default", priority: Int = 0, _ patches: String...)
    -> String
  {
    "{apiVersion: networking.istio.io/v1alpha3, kind: EnvoyFilter, metadata: {name: \(name), namespace: \(namespace)}, "
      + "spec: {priority: \(priority), configPatches: [\(patches.joined(separator: ", "))]}}\n---\n"
  }

  private static func filter(_ name: String, _ operation: String, beside: String? = nil, match: String = "") -> String {
    let match = beside.map { "listener: {filterChain: {filter: {subFilter: {name: \($0)}}}}" } ?? match
    let value = "name: \(name), typed_config: {'@type': a/envoy.extensions.filters.http.grpc_web.v3.GrpcWeb}"
    return "{applyTo: HTTP_FILTER, match: {\(match)}, patch: {operation: \(operation), value: {\(value)}}}"
  }

  /// By `port host route`.
  private static func routes(_ objects: String) throws -> [String: PatchedRoute] {
    let gateway = try Fixture.workload(nil, "edge", labels: ["app": "edge"], isGateway: true)
    let (snapshot, _) = try Fixture.compile(surroundings + objects, [gateway])
    var found: [String: PatchedRoute] = [:]
    for listener in snapshot.gateways {
      for host in listener.table.ports[0].virtualHosts {
        for route in host.routes {
          let names = RouteNames(route, match: route.matches.isEmpty ? nil : 0, in: host)
          found["\(listener.port) \(host.domains[0]) \(route.name)"] = PatchedRoute(
            snapshot.localWorkloads[0].patches ?? WorkloadPatches(), at: PatchedRoute.Place(PatchSite(listener), names))
        }
      }
    }
    try #require(found.count == 8)
    return found
  }

  @Test(arguments: [
    ("", " "), ("context: GATEWAY", " "), ("context: SIDECAR_INBOUND", "none"), ("listener: {portNumber: 8080}", "8080"),
    ("listener: {portNumber: 80}", "none"), ("listener: {name: 0.0.0.0_443}", "443"),
    ("listener: {filterChain: {sni: b.test}}", "443 b.test"), ("listener: {filterChain: {transportProtocol: tls}}", "443"),
    ("listener: {filterChain: {filter: {name: envoy.http_connection_manager}}}", " "),
    ("listener: {filterChain: {filter: {name: envoy.filters.network.tcp_proxy}}}", "none"),
    ("proxy: {proxyVersion: '^1\\.[23]'}", " "), ("proxy: {proxyVersion: '^1\\.9.*'}", "none"),
    ("proxy: {metadata: {NAMESPACE: default}}", " "), ("proxy: {metadata: {NAMESPACE: other}}", "none"),
  ])
  func `a filter stands at the listeners that it matches`(match: String, expected: String) throws {
    for (name, route) in try Self.routes(Self.object("a", Self.filter("own", "ADD", match: match))) {
      #expect(route.filters.isEmpty != name.contains(expected), "\(name)")
    }
  }

  @Test(arguments: [
    ("", " "), ("name: http.8080", "8080"), ("name: https.443.a.front.default", "443 a.test"), ("portNumber: 80", "8080"),
    ("portName: b", "443 b.test"), ("gateway: default/front", "443"), ("gateway: default/other", "none"),
    ("vhost: {name: 'a.test:80'}", "8080 a.test"), ("vhost: {domainName: b.test}", "b.test"),
    ("vhost: {route: {name: rest}}", "rest"),
    ("vhost: {route: {name: old.one}}", "old"), ("vhost: {route: {name: old}}", "none"),
    ("vhost: {route: {action: REDIRECT}}", "old"),
  ])
  func `settings hold on the routes that they match`(match: String, expected: String) throws {
    let patch =
      "{applyTo: HTTP_ROUTE, match: {routeConfiguration: {\(match)}}, patch: {operation: MERGE, value: {route: {timeout: 1s}}}}"
    for (name, route) in try Self.routes(Self.object("a", patch)) {
      #expect((route.timeout != nil) == name.contains(expected), "\(name)")
    }
  }

  @Test func `filters stand where their patches put them, by priority, root namespace and age`() throws {
    let objects = [
      Self.object("late", in: "istio-system", priority: 1, Self.filter("f", "ADD"), Self.filter("g", "REPLACE", beside: "x")),
      Self.object(
        "own", Self.filter("d", "INSERT_BEFORE", beside: "envoy.router"), Self.filter("x", "INSERT_BEFORE", beside: "d"),
        Self.filter("b", "INSERT_BEFORE"), Self.filter("a", "INSERT_FIRST"), Self.filter("never", "INSERT_AFTER", beside: "f"),
        Self.filter("token", "INSERT_AFTER", beside: "envoy.filters.http.jwt_authn"), Self.filter("-", "REMOVE", beside: "y")),
      Self.object("root", in: "istio-system", Self.filter("c", "ADD"), Self.filter("y", "ADD")),
    ]
    let filters = try #require(try Self.routes(objects.joined()).values.first).filters
    #expect(filters.map(\.name) == ["a", "b", "token", "c", "g", "d", "f"])
    #expect(filters.map(\.phase) == [.first, .first, .authorization, .admitted, .admitted, .admitted, .admitted])
  }

  @Test(arguments: ["INSERT_BEFORE", "INSERT_AFTER", "REPLACE"])
  func `a script whose neighbour is absent stands before the router`(operation: String) throws {
    let script = Self.filter("guard", operation, beside: "absent")
      .replacing("grpc_web.v3.GrpcWeb", with: "lua.v3.Lua, inline_code: 'h:respond()'")
    let filters = try #require(try Self.routes(Self.object("a", Self.filter("b", "ADD"), script)).values.first).filters
    #expect(filters.map(\.name) == ["b", "guard"] && filters.last?.phase == .admitted)
  }
}
