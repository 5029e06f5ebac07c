import HTTPCodec
import JOSE
import Networking
import Primitives
import Proxy
import SnapshotModel
import TestSupport
import Testing

/// Every enforcement point by every admission step, with real calls. A step that is missing at one point is a bypass.
@Suite("Admission: every way in by every step", .serialized) struct AdmissionTableTests {
  enum Way: CaseIterable {
    case gateway
    /// To a workload from another one of its node.
    case workload
    /// To a workload from another node.
    case meshPort
    case egress

    /// Filters and rate limits belong to workloads, and a ServiceEntry has none.
    /// Only gateways have logins.
    var steps: [Step] {
      self == .egress
        ? [.externalAuthorization, .jwt, .authorization] : Step.allCases.filter { $0 != .login || self == .gateway }
    }
    /// The workload that enforces.
    var workload: String { self == .gateway ? "gateway" : "shop" }
    var host: String { self == .egress ? "shop.example" : "shop" }
    var client: String { self == .meshPort ? "far" : "client" }
    var selector: String {
      self == .egress
        ? "targetRefs: [{group: networking.istio.io, kind: ServiceEntry, name: shop}]"
        : "selector: {matchLabels: {app: \(workload)}}"
    }
  }

  /// In the order in which they have to run, each with the status of its refusal.
  enum Step: Int, CaseIterable {
    case firstFilters = 450
    case externalAuthorization = 402
    case authenticationFilters = 451
    case jwt = 401
    /// Its 401 has the same number as that of `jwt`.
    case login = 1401
    case authorizationFilters = 452
    case authorization = 403
    case otherFilters = 453
    case localRateLimit = 429
    case globalRateLimit = 500

    var status: Int { rawValue % 1000 }
  }

  // MARK: Configuration

  private static let secret = Array("a secret of thirty-two bytes here".utf8)
  static let token: String = {
    let parts = [#"{"alg":"HS256"}"#, #"{"iss":"issuer","exp":4102444800}"#]
    let signed = parts.map { Base64.encode(Array($0.utf8), .url) }.joined(separator: ".")
    return "\(signed).\(Base64.encode(HMACSHA256.authenticate(Array(signed.utf8), key: secret), .url))"
  }()

  /// The objects that put a step on a way. It refuses requests that ask for it, and all connections.
  static func objects(of step: Step, on way: Way, isTCP: Bool) -> String {
    let code =
      "function envoy_on_request(h) if h:headers():get(\"x-refuse-\(step.rawValue)\") then "
      + "h:respond({[\":status\"] = \"\(step.rawValue)\"}, \"no\") end end"
    func filter(_ phase: String) -> String {
      ConfiguredMesh.object(
        "extensions.istio.io/v1alpha1", "TrafficExtension", "filter-\(step.rawValue)",
        "\(way.selector), \(phase)lua: {inlineCode: '\(code)'}")
    }
    switch step {
    case .externalAuthorization:
      let provider = "{name: own, envoyExtAuthzGrpc: {service: auth.default.svc.cluster.local, port: 80}}"
      return "{apiVersion: v1, kind: ConfigMap, metadata: {name: istio, namespace: istio-system}, "
        + "data: {mesh: 'extensionProviders: [\(provider)]'}}\n---\n"
        + ConfiguredMesh.policy("custom", "\(way.selector), action: CUSTOM, provider: {name: own}, rules: [{}]")
    case .jwt:
      let key: String = Base64.encode(secret, .url)
      return ConfiguredMesh.object(
        "security.istio.io/v1", "RequestAuthentication", "tokens",
        "\(way.selector), jwtRules: [{issuer: issuer, jwks: '{\"keys\": [{\"kty\": \"oct\", \"k\": \"\(key)\"}]}'}]")
    case .login:
      return "{apiVersion: v1, kind: Secret, metadata: {name: keys}, stringData: {billing: right}}\n---\n"
        + ConfiguredMesh.object(
          "gateway.envoyproxy.io/v1alpha1", "SecurityPolicy", "keys",
          "targetRefs: [{kind: VirtualService, name: edge}], "
            + "apiKeyAuth: {credentialRefs: [{name: keys}], extractFrom: [{headers: [x-key]}]}")
    case .authorization:
      let rule = isTCP ? "{}" : "{when: [{key: 'request.headers[x-refuse-403]', values: ['1']}]}"
      return ConfiguredMesh.policy("deny", "\(way.selector), action: DENY, rules: [\(rule)]")
    case .firstFilters:
      return ConfiguredMesh.object(
        "networking.istio.io/v1alpha3", "EnvoyFilter", "first",
        "workloadSelector: {labels: {app: \(way.workload)}}, configPatches: [{applyTo: HTTP_FILTER, "
          + "patch: {operation: INSERT_FIRST, value: {name: envoy.filters.http.lua, typed_config: {inline_code: '\(code)'}}}}]")
    case .authenticationFilters: return filter("phase: AUTHN, ")
    case .authorizationFilters: return filter("phase: AUTHZ, ")
    case .otherFilters: return filter("")
    case .localRateLimit, .globalRateLimit: return ""
    }
  }

  /// Nobody keeps this limit, so it refuses every request that it counts.
  private static var globalLimit: RateLimitPolicy {
    var filter = RateLimitFilter(domain: "d")
    filter.deniesOnFailure = true
    let action = RateLimitAction.requestHeader(name: Array("x-refuse-500".utf8), key: Array("k".utf8), skipIfAbsent: false)
    return RateLimitPolicy(
      filter: filter,
      rules: [RateLimitDescriptorRule(actions: [action])],
      service: nil, limits: nil)
  }

  /// - Parameter tokens: of the local rate limit.
  private static func run<Result: Sendable>(
    _ steps: [Step], on way: Way, to origin: Origin, _ authorizer: Origin, isTCP: Bool = false, tokens: UInt32 = 0,
    _ body: @escaping @Sendable (ConfiguredMesh) -> Result
  ) async throws -> Result {
    let (name, port) = isTCP ? ("TCP", 3306) : ("HTTP", 80)
    var text = steps.map { objects(of: $0, on: way, isTCP: isTCP) }.joined()
    var applications: [ConfiguredMesh.Application] = [.client(), .client("far", on: "n2"), .server("auth", authorizer)]
    if way == .egress {
      text += ConfiguredMesh.object(
        "networking.istio.io/v1", "ServiceEntry", "shop",
        "hosts: [shop.example], resolution: STATIC, endpoints: [{address: 127.0.0.1}], "
          + "ports: [{number: \(port), name: main, protocol: \(name), targetPort: \(origin.port)}]")
    } else {
      applications.append(.server("shop", origin, isTCP ? .tcp : .http))
    }
    if way == .gateway {
      applications.append(.gateway())
      text += ConfiguredMesh.object(
        "networking.istio.io/v1", "Gateway", "edge",
        "selector: {app: gateway}, servers: [{port: {number: 8080, name: main, protocol: \(name)}, hosts: ['*']}]")
      text += ConfiguredMesh.object(
        "networking.istio.io/v1", "VirtualService", "edge",
        "hosts: ['*'], gateways: [edge], \(name.lowercased()): [{route: [{destination: {host: shop}}]}]")
    }
    func limit(_ old: MeshSnapshot) -> MeshSnapshot {
      var locals = old.localWorkloads
      for index in locals.indices where old.workloads[locals[index].workload].name == way.workload {
        let bucket = LocalRateLimit.Bucket(maxTokens: .init(tokens), fillInterval: .seconds(3600))
        if steps.contains(.localRateLimit) { locals[index].insert(LocalRateLimit(bucket: bucket)) }
        if steps.contains(.globalRateLimit) { locals[index].insert(globalLimit) }
      }
      return MeshSnapshot(
        revision: old.revision, registryVersion: old.registryVersion, settings: old.settings, services: old.services,
        addressless: old.addressless, clusters: old.clusters, workloads: old.workloads, outbound: old.outbound,
        localWorkloads: locals, gateways: old.gateways, tcp: old.tcp, inbound: old.inbound, sharing: old.sharing,
        leaving: old.leaving, changes: nil)
    }
    return try await ConfiguredMesh.run(text, applications, editing: limit, body)
  }

  // MARK: Requests

  private static func authorizer() -> Origin { .authorizer { $0.headers["x-refuse-402"] == nil ? .allow : .deny(status: 402) } }

  /// The status of a request that each of these steps would refuse.
  private static func ask(_ mesh: ConfiguredMesh, by way: Way, refusedBy steps: some Collection<Step>) -> Int? {
    let head =
      "GET / HTTP/1.1\r\nHost: \(way.host)\r\nAuthorization: Bearer \(steps.contains(.jwt) ? "forged" : token)\r\n"
      + "X-Key: \(steps.contains(.login) ? "wrong" : "right")\r\n"
      + steps.map { "X-Refuse-\($0.rawValue): 1\r\n" }.joined()
    return way == .gateway ? mesh.ask(gateway: 8080, head) : mesh.ask(way.client, head)
  }

  @Test(
    .enabled(if: Installed.luaJIT, "LuaJIT is missing"), arguments: Way.allCases.flatMap { way in way.steps.map { (way, $0) } })
  func `a step holds for requests when it is the only one`(way: Way, step: Step) async throws {
    let origin = Origin.text("here")
    let statuses = try await Self.run([step], on: way, to: origin, Self.authorizer(), tokens: 1) { mesh in
      [[], [step]].map { Self.ask(mesh, by: way, refusedBy: $0) }
    }
    #expect(statuses == [200, step.status])
    #expect(origin.requests.count == 1)
  }

  @Test(.enabled(if: Installed.luaJIT, "LuaJIT is missing"), arguments: Way.allCases)
  func `the first step that refuses a request answers it`(way: Way) async throws {
    let (origin, authorizer, steps) = (Origin.text("here"), Self.authorizer(), way.steps)
    // The bucket lasts for the requests that later steps refuse, and for the one that passes.
    let statuses = try await Self.run(steps, on: way, to: origin, authorizer, tokens: 2) { mesh in
      (0...steps.count).map { Self.ask(mesh, by: way, refusedBy: steps.suffix($0)) }
    }
    #expect(statuses == [200] + steps.reversed().map(\.status))
    #expect(origin.requests.count == 1)
    #expect(authorizer.requests.count == steps.count { $0 != .firstFilters } + 1)
  }

  @Test(.enabled(if: Installed.luaJIT, "LuaJIT is missing")) func `a second routing does not lead past a login`() async throws {
    let origin = Origin.text("here")
    func routes(_ name: String) -> String {
      ConfiguredMesh.object(
        "networking.istio.io/v1", "VirtualService", name,
        "hosts: ['*'], gateways: [edge], http: [{match: [{uri: {prefix: /\(name)}}], route: [{destination: {host: shop}}]}]")
    }
    let code =
      "function envoy_on_request(h) if h:headers():get(\"x-move\") then h:headers():replace(\":path\", \"/edge\") end end"
    let text = [
      Self.objects(of: .login, on: .gateway, isTCP: false), routes("edge"), routes("open"),
      ConfiguredMesh.object(
        "networking.istio.io/v1", "Gateway", "edge",
        "selector: {app: gateway}, servers: [{port: {number: 8080, name: main, protocol: HTTP}, hosts: ['*']}]"),
      ConfiguredMesh.object(
        "extensions.istio.io/v1alpha1", "TrafficExtension", "move", "\(Way.gateway.selector), lua: {inlineCode: '\(code)'}"),
    ].joined()
    let statuses = try await ConfiguredMesh.run(text, [.gateway(), .server("shop", origin)]) { mesh in
      [("/open", ""), ("/edge", ""), ("/open", "X-Move: 1\r\n")].map { path, header in
        mesh.ask(gateway: 8080, "GET \(path) HTTP/1.1\r\nHost: shop\r\n\(header)")
      }
    }
    #expect(statuses == [200, 401, 403])
    #expect(origin.requests.count == 1)
  }

  // MARK: Connections

  private static func reaches(_ mesh: ConfiguredMesh, by way: Way) -> Bool {
    let wire = Wire.connect(port: (way == .gateway ? mesh.gateways[8080] : mesh.outbound[way.client]) ?? 0)
    if way != .gateway {
      wire.send("CONNECT \(way.host):3306 HTTP/1.1\r\nHost: \(way.host):3306\r\n\r\n")
      guard wire.receive(until: "\r\n\r\n").contains(" 200 ") else { return false }
    }
    wire.send("hello.")
    return wire.receive(until: "hello.") == "hello."
  }

  private static let connectionCases: [(steps: [Step], isAllowedOutside: Bool, passes: Bool)] = [
    ([.externalAuthorization], true, true), ([.externalAuthorization], false, false), ([.authorization], true, false),
    ([.externalAuthorization, .authorization], true, false), ([.jwt, .localRateLimit, .globalRateLimit], true, true),
  ]

  @Test(arguments: Way.allCases)
  func `a connection meets the authorizer, then the policies, and no step of requests`(way: Way) async throws {
    for (steps, isAllowed, passes) in Self.connectionCases {
      let (origin, authorizer) = (Origin.echo(), Origin.authorizer { _ in isAllowed ? .allow : .deny() })
      let isReached = try await Self.run(steps, on: way, to: origin, authorizer, isTCP: true) { Self.reaches($0, by: way) }
      #expect(isReached == passes, "\(steps)")
      #expect(origin.connections == (passes ? 1 : 0), "\(steps)")
      #expect(authorizer.requests.isEmpty != steps.contains(.externalAuthorization), "\(steps)")
    }
  }
}
