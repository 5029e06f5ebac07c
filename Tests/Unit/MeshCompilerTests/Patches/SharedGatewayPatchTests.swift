import Testing

@testable import MeshCompiler
@testable import MeshObjects
@testable import SnapshotModel

/// The patches of one namespace or Gateway leave those of the others alone. The Gateway `a` is in the namespace `a`, and so on.
@Suite struct SharedGatewayPatchTests {
  private static let root = "istio-system"
  private static let authorizer =
    "name: login, typed_config: {'@type': a/envoy.extensions.filters.http.ext_authz.v3.ExtAuthz, "
    + "grpc_service: {envoy_grpc: {cluster_name: asked}}}"

  private static func patch(_ target: String, _ operation: String, _ value: String, match: String = "") -> String {
    "{applyTo: \(target), match: {\(match)}, patch: {operation: \(operation), value: {\(value)}}}"
  }

  private static func cluster(_ name: String) -> String {
    let endpoint = "{endpoint: {address: {socket_address: {address: added.test, port_value: 80}}}}"
    return patch("CLUSTER", "ADD", "name: '\(name)', load_assignment: {endpoints: [{lb_endpoints: [\(endpoint)]}]}")
  }

  private static func object(in namespace: String, name: String = "one", gateway: String? = nil, _ patches: String...) -> String
  {
    let target =
      namespace == root
      ? "" : "targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: \(gateway ?? namespace)}], "
    return "{apiVersion: networking.istio.io/v1alpha3, kind: EnvoyFilter, metadata: {name: \(name), namespace: \(namespace)}, "
      + "spec: {\(target)configPatches: [\(patches.joined(separator: ", "))]}}\n---\n"
  }

  /// `a` and `b` share port 80; `c`, beside `a`, has port 81.
  private static func compile(_ objects: String, isolatesTenants: Bool = true) throws -> (
    snapshot: MeshSnapshot, findings: [Finding]
  ) {
    let gateways = [("a", "a", 80), ("b", "b", 80), ("c", "a", 81)].map { name, namespace, port in
      "{apiVersion: gateway.networking.k8s.io/v1, kind: Gateway, metadata: {name: \(name), namespace: \(namespace)}, "
        + "spec: {gatewayClassName: istio, listeners: [{name: h, port: \(port), protocol: HTTP, hostname: \(name).test}]}}\n---\n"
    }
    try #require(!Fixture.changeSet(objects).hasErrors, "\(Fixture.changeSet(objects).findings)")
    var settings = try Fixture.settings()
    settings.isolatesTenants = isolatesTenants
    let gateway = try Fixture.workload(
      nil, namespace: root, labels: GatewayDefinition.nodeDefault.publishedLabels, isGateway: true)
    return try Fixture.compile(gateways.joined() + objects, [gateway], settings: settings)
  }

  /// Those that run for the Gateway `a`.
  private static func filters(_ snapshot: MeshSnapshot) throws -> [PatchedRoute.Filter] {
    var place = PatchedRoute.Place(PatchSite(try #require(snapshot.gateways.first { $0.port == 80 })), RouteNames(inbound: 80))
    place.gateways = ["a/a"]
    return PatchedRoute(snapshot.localWorkloads[0].patches ?? WorkloadPatches(), at: place).filters.filter(\.isEnabled)
  }

  @Test(arguments: [("a", "a", true), (root, "", true), ("b", "b", false), ("a", "c", false)])
  func `a filter takes definitions of its own and the root namespace that are for its Gateway`(
    namespace: String, gateway: String, isTaken: Bool
  ) throws {
    func asked(_ filter: String, _ definition: String) throws -> String? {
      let text =
        Self.object(in: "a", Self.patch("HTTP_FILTER", "ADD", filter))
        + Self.object(in: namespace, name: "two", gateway: gateway, definition)
      return try Self.filters(Self.compile(text).snapshot).first?.effects[InsertedAuthorizer.self]?.authorizer.service.host
    }
    #expect(try asked(Self.authorizer, Self.cluster("asked")) == (isTaken ? "added.test" : "asked"))
    let settings = Self.patch("EXTENSION_CONFIG", "ADD", Self.authorizer)
    #expect(try asked("name: login, config_discovery: {}", settings) == (isTaken ? "asked" : nil))
  }

  @Test func `a route is inserted into the hosts of its own Gateway, behind those of the root namespace`() throws {
    let routes = ["a", "b"].map {
      "{apiVersion: gateway.networking.k8s.io/v1, kind: HTTPRoute, metadata: {name: r, namespace: \($0)}, "
        + "spec: {parentRefs: [{name: \($0)}], rules: [{}]}}\n---\n"
    }
    let patch = Self.patch("HTTP_ROUTE", "INSERT_FIRST", "match: {prefix: /}, direct_response: {status: 403}")
    let text = routes.joined() + Self.object(in: "b", patch) + Self.object(in: Self.root, patch)
    let listener = try #require(try Self.compile(text).snapshot.gateways.first { $0.port == 80 })
    let hosts = Array(listener.table.ports[0].virtualHosts)
    let origins = Dictionary(uniqueKeysWithValues: hosts.map { ($0.name, $0.routes.compactMap(\.origin?.namespace)) })
    #expect(origins == ["a.test:80": [Self.root, "a"], "b.test:80": [Self.root, "b", "b"]])
    for (host, owners) in zip(hosts, listener.owners) {
      #expect(owners.map { listener.gateways[$0].prefix(1) } == host.routes.map { _ in host.name.prefix(1) })
    }
  }

  @Test func `an added cluster does not replace that of a service`() throws {
    let name = "outbound|80||login.test"
    let text = Self.object(
      in: "a", Self.patch("HTTP_FILTER", "ADD", Self.authorizer.replacing("asked", with: "'\(name)'")), Self.cluster(name))
    #expect(try Self.compile(text).snapshot.localWorkloads[0].patches?.askedServices.map(\.host) == ["login.test"])
    #expect(Fixture.changeSet(text).findings.contains { $0.reason.contains("always means the service") })
  }

  @Test(arguments: [(["a"], false), (["a", "b"], true), ([root], true)])
  func `a listener has a setting that all its Gateways ask for`(namespaces: [String], holds: Bool) throws {
    let hops = Self.patch(
      "NETWORK_FILTER", "MERGE", "name: envoy.http_connection_manager, typed_config: {xff_num_trusted_hops: 1}")
    let (snapshot, findings) = try Self.compile(namespaces.map { Self.object(in: $0, hops) }.joined())
    #expect(snapshot.gateways.first { $0.port == 80 }?.settings == (holds ? [.trustedHops(1)] : []))
    #expect(findings.contains { $0.reason.contains("would hold for the Gateway b/b") } != holds)
  }

  private static let atLogin = "listener: {filterChain: {filter: {subFilter: {name: login}}}}"
  private static let enabling =
    "typed_per_filter_config: {login: {'@type': a/envoy.config.route.v3.FilterConfig, disabled: false}}"

  @Test(
    arguments: [
      patch("HTTP_FILTER", "REMOVE", "", match: atLogin),
      patch("HTTP_FILTER", "REPLACE", "name: envoy.grpc_web", match: atLogin),
      patch("HTTP_ROUTE", "MERGE", enabling.replacing("false", with: "true")),
    ], [false, true])
  func `isolated tenants leave the root namespace's filters running`(change: String, isolatesTenants: Bool) throws {
    let text = Self.object(in: Self.root, Self.patch("HTTP_FILTER", "ADD", Self.authorizer)) + Self.object(in: "a", change)
    let (snapshot, findings) = try Self.compile(text, isolatesTenants: isolatesTenants)
    #expect(try Self.filters(snapshot).contains { $0.name == "login" } == isolatesTenants)
    #expect(findings.contains { $0.reason.contains("tenantIsolation") } == isolatesTenants)
  }

  @Test func `an isolated tenant switches on a filter that the root namespace offers`() throws {
    let text =
      Self.object(in: Self.root, Self.patch("HTTP_FILTER", "ADD", Self.authorizer + ", disabled: true"))
      + Self.object(in: "a", Self.patch("HTTP_ROUTE", "MERGE", Self.enabling))
    #expect(try Self.filters(Self.compile(text).snapshot).map(\.name) == ["login"])
  }
}
