import FoundationEssentials
import Inspection
import Primitives
import Testing

@testable import MeshCompiler
@testable import MeshObjects
@testable import SnapshotModel

/// A configuration in which `expose` is run for one host.
private struct Scene {
  static let host: String = "shop.test"
  static let name: String = "shop-test"

  var objects: [MeshObject] = []

  static func exposure(_ service: String = "web", ports: (UInt16, UInt16) = (80, 443)) -> Exposure {
    var exposure = Exposure(
      namespace: "default", service: service, port: 9080, issuer: ObjectKey(kind: .clusterIssuer, namespace: "", name: "ca"))
    (exposure.plainPort, exposure.securePort) = ports
    return exposure
  }

  mutating func apply(_ text: String) throws {
    let set = Fixture.changeSet(text)
    try #require(!set.hasErrors, "\(set.findings)\n\(text)")
    for object in set.objects {
      if let index = objects.firstIndex(where: { $0.key == object.key }) {
        objects[index] = object
      } else {
        objects.append(object)
      }
    }
  }

  mutating func add(_ kind: ObjectKind, _ name: String, in namespace: String = "default", _ spec: String) throws {
    try apply(
      "{apiVersion: \(kind.apiVersion), kind: \(kind.documentKind), metadata: {name: \(name), namespace: \(namespace)}, spec: {\(spec)}}"
    )
  }

  mutating func login(_ name: String, _ targets: String) throws {
    try apply("{apiVersion: v1, kind: Secret, metadata: {name: keys}, stringData: {a: b}}")
    try add(
      .securityPolicy, name,
      "targetRefs: [\(targets)], apiKeyAuth: {credentialRefs: [{name: keys}], extractFrom: [{headers: [key]}]}")
  }

  /// Sets a field of one of the host's objects.
  mutating func edit(_ kind: ObjectKind, _ path: ArraySlice<String>, _ key: String, to text: String) throws {
    let stored = try #require(objects.first { $0.key.kind == kind && $0.key.name == Self.name })
    let value = try #require(YAMLParser.parse(Array(text.utf8)).documents.first)
    try apply(stored.tree.changing(path) { ExposedRoute.isRedirect($0) ? $0 : $0.setting(key, to: value) }.yaml)
  }

  @discardableResult
  mutating func expose(_ exposure: Exposure, host: String = host) throws -> ExposureChange {
    var change = ExposurePlan(exposure, hosts: [host], among: objects).change
    change.judge(by: try comparison(for: change), teams: [])
    guard change.refusals.isEmpty else { return change }
    try apply(change.written.map(\.text).joined(separator: "---\n"))
    objects.removeAll { change.dropped.contains($0.key) }
    return change
  }

  func comparison(for change: ExposureChange) throws -> GatewayComparison {
    let text = change.written.map(\.text).joined(separator: "---\n")
    let run = GatewayDryRun(try Fixture.settings(), gateways: [], applications: try Self.services())
    let versions = run.versions(
      of: objects.enumerated().map { StoredObject($1, created: UInt64($0 + 1)) }, writing: Fixture.changeSet(text).objects,
      deleting: change.dropped)
    return ReachComparer(versions, hosts: change.hosts).resultAmongAllHosts
  }

  private static func services() throws -> [WorkloadRecord] {
    try ["web", "next", "old", "auth"].map { try Fixture.workload($0) }
  }

  /// - Parameter isIstio: as version 0.3.0 stored them beside Istio's Gateways.
  static func documents(_ service: String = "web", _ host: String = host, ports: (UInt16, UInt16), isIstio: Bool) -> String {
    guard isIstio else { return exposure(service, ports: ports).documents(for: host).joined(separator: "---\n") }
    let name = Exposure.name(of: host)
    let head =
      "apiVersion: networking.istio.io/v1, metadata: {name: \(name), labels: {\(Exposure.label.key): \(Exposure.label.value)}}"
    return """
      {kind: Gateway, \(head), spec: {selector: {istio: ingressgateway}, servers: [
        {port: {number: \(ports.0), name: http, protocol: HTTP}, hosts: [\(host)]},
        {port: {number: \(ports.1), name: https, protocol: HTTPS}, hosts: [\(host)], tls: {mode: SIMPLE, credentialName: \(name)-tls}}]}}
      ---
      {kind: VirtualService, \(head), spec: {hosts: [\(host)], gateways: [\(name)], http: [
        {match: [{port: \(ports.0)}], redirect: {scheme: https, redirectCode: 308, port: \(ports.1)}},
        {route: [{destination: {host: \(service), port: {number: 9080}}}]}]}}
      """
  }

  /// A Gateway for a wildcard, with a route of its own.
  mutating func addWildcard(ports: (UInt16, UInt16), isIstio: Bool) throws {
    let documents = Self.documents("old", "wild.test", ports: ports, isIstio: isIstio)
    try apply(documents.replacing("wild.test", with: "'*.test'").replacing(Exposure.label.value, with: "hand"))
  }

  func listeners() throws -> [GatewayListener] {
    let secrets = ["default", "istio-system"].flatMap { namespace in
      ["shop", "wild"].map { name in
        "{apiVersion: v1, kind: Secret, metadata: {name: \(name)-test-tls, namespace: \(namespace)}, stringData: {tls.crt: CRT, tls.key: KEY}}"
      }
    }
    let text = secrets.joined(separator: "\n---\n").replacing("CRT", with: Self.pem("CERTIFICATE")).replacing(
      "KEY}", with: Self.pem("PRIVATE KEY") + "}")
    let all = (objects + Fixture.changeSet(text).objects).enumerated().map { StoredObject($1, created: UInt64($0 + 1)) }
    let gateway = try Fixture.workload(
      nil, namespace: "istio-system", labels: GatewayDefinition.nodeDefault.labels, isGateway: true)
    let services = try Self.services()
    return MeshSnapshot.compile(
      revision: 1, registryVersion: 1, objects: all, workloads: [gateway] + services, settings: try Fixture.settings()
    ).snapshot.gateways
  }

  private static func pem(_ label: String) -> String { "\"-----BEGIN \(label)-----\\nAAAA\\n-----END \(label)-----\\n\"" }

  /// What the compiled gateway does to the host's requests at a port; nil where it does not serve the host.
  func guards(at port: UInt16) throws -> Set<String>? {
    let here = try listeners().filter { $0.port == port }
    let exact = here.first { $0.serverNames.contains(ServerNamePattern(Self.host)) }
    guard let listener = exact ?? here.first, case .https(let tls) = listener.role,
      case let routes = listener.table.routes(Self.host, port),
      !routes.isEmpty
    else { return nil }
    var found: Set<String> = []
    if tls.clientCertificate == .required { found.insert("client certificate") }
    if !listener.access.requests.isEmpty { found.insert("policy") }
    if listener.responses != nil { found.insert("pages") }
    if !listener.settings.isEmpty, listener.responses == nil { found.insert("patch") }
    if routes.count > 1 { found.insert("\(routes.count) routes") }
    for route in routes {
      if listener.access.logins?.login(of: route.origin, at: Self.host) != nil { found.insert("login") }
      if !route.authorizers.isEmpty { found.insert("authorizer") }
      if !route.requestHeaders.isEmpty { found.insert("request headers") }
      if !route.responseHeaders.isEmpty { found.insert("response headers") }
    }
    return found
  }

  /// The guards and edits that users give a host.
  static func changes(isIstio: Bool, port: UInt16) -> [(inout Scene) throws -> Void] {
    let route = "{kind: \(isIstio ? "VirtualService" : "HTTPRoute"), name: \(name)}"
    let gateway = "{group: \(isIstio ? "networking.istio.io" : GatewayAPI.group), kind: Gateway, name: \(name)}"
    let deny = "action: DENY, rules: [{to: [{operation: {paths: [/admin]}}]}]"
    let common: [(inout Scene) throws -> Void] = [
      { try $0.login("on-route", route) },
      { try $0.login("on-gateway", gateway) },
      { try $0.login("on-both", "{kind: VirtualService, name: \(name)}, {kind: HTTPRoute, name: \(name)}") },
      { try $0.add(.backendTrafficPolicy, "pages", "targetRefs: [\(gateway)], compression: [{type: Gzip}]") },
      {
        try $0.add(
          .envoyFilter, "patch", in: "istio-system",
          "configPatches: [{applyTo: NETWORK_FILTER, match: {context: GATEWAY, listener: {portNumber: \(port), filterChain: "
            + "{filter: {name: envoy.filters.network.http_connection_manager}}}}, patch: {operation: MERGE, value: {typed_config: "
            + "{'@type': type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager, "
            + "merge_slashes: true}}}}]")
      },
    ]
    let istio: [(inout Scene) throws -> Void] = [
      { try $0.edit(.virtualService, ["spec", "http"], "headers", to: "{request: {remove: [x-user]}}") },
      {
        try $0.edit(
          .virtualService, ["spec", "http"], "headers", to: "{response: {set: {strict-transport-security: max-age=9}}}")
      },
      { try $0.edit(.gateway, ["spec", "servers", "tls"], "mode", to: "MUTUAL") },
      {
        try $0.add(
          .virtualService, "closed",
          "hosts: [\(host)], gateways: [\(name)], http: [{match: [{port: \(port), uri: {prefix: /admin}}], directResponse: {status: 403}}]"
        )
      },
    ]
    let filters = [
      "{type: ExternalAuth, externalAuth: {protocol: HTTP, backendRef: {name: auth, port: 9080}, http: {}}}",
      "{type: RequestHeaderModifier, requestHeaderModifier: {remove: [x-user]}}",
      "{type: ResponseHeaderModifier, responseHeaderModifier: {set: [{name: strict-transport-security, value: max-age=9}]}}",
    ]
    var gatewayAPI: [(inout Scene) throws -> Void] = [
      {
        try $0.apply("{apiVersion: v1, kind: ConfigMap, metadata: {name: ca}, data: {ca.crt: \(pem("CERTIFICATE"))}}")
        try $0.edit(
          .kubernetesGateway, ["spec"], "tls",
          to: "{frontend: {default: {validation: {caCertificateRefs: [{group: '', kind: ConfigMap, name: ca}]}}}}")
      },
      { try $0.login("on-listener", "{kind: Gateway, name: \(name), sectionName: https}") },
      { try $0.add(.authorizationPolicy, "named", "targetRefs: [\(gateway)], \(deny)") },
      { try $0.add(.authorizationPolicy, "selected", "selector: {matchLabels: {istio.io/gateway-name: \(name)}}, \(deny)") },
      {
        try $0.add(
          .authorizationPolicy, "class", in: "istio-system",
          "targetRefs: [{group: \(GatewayAPI.group), kind: GatewayClass, name: istio}], \(deny)")
      },
      {
        try $0.add(
          .httpRoute, "closed",
          "hostnames: [\(host)], parentRefs: [{name: \(name), port: \(port)}], rules: [{matches: [{path: {value: /admin}}]}]")
      },
    ]
    for filter in filters { gatewayAPI.append { try $0.edit(.httpRoute, ["spec", "rules"], "filters", to: "[\(filter)]") } }
    return common + (isIstio ? istio : gatewayAPI)
  }
}

@Suite struct ExposedHostTests {
  private struct Loss: Equatable {
    let seed: UInt64
    let guards: Set<String>
  }

  private static let guards: Set<String> = [
    "login", "policy", "authorizer", "client certificate", "request headers", "response headers", "2 routes",
  ]
  private static let runs: UInt64 = ProcessInfo.processInfo.environment["MESH_EXPOSE_RUNS"].flatMap { UInt64($0) } ?? 150

  @Test func `whatever guards a host has, it keeps them over another run, or the run is refused`() throws {
    let outcome = try secondRuns(Self.runs) { try $0.expose($1).refusals }
    #expect(outcome.losses == [])
    #expect(outcome.refused > 0 && outcome.kept.isSuperset(of: Self.guards), "the draws reach too little: \(outcome.kept)")
  }

  @Test func `the same draws find each loss of a run that just writes its objects anew`() throws {
    let outcome = try secondRuns(100) { scene, exposure in
      // The host comes back under other names, which no policy has.
      scene.objects.removeAll(where: Exposure.hasWritten)
      try scene.apply(exposure.documents(for: Scene.host).joined(separator: "---\n").replacing("shop-test\n", with: "new\n"))
      return []
    }
    #expect(Set(outcome.losses.flatMap(\.guards)).isSuperset(of: Self.guards), "\(outcome.losses)")
  }

  /// - Parameter run: returns its refusals.
  private func secondRuns(_ count: UInt64, run: (inout Scene, Exposure) throws -> [String]) throws
    -> (losses: [Loss], kept: Set<String>, refused: Int)
  {
    var (losses, kept, refused): ([Loss], Set<String>, Int) = ([], [], 0)
    for seed in 0..<count {
      var random = SeededGenerator(seed: seed)
      let ports: [(UInt16, UInt16)] = [(80, 443), (8081, 8443)]
      let (first, isIstio) = (ports[random.index(below: 2)], random.chance(0.5))
      var scene = Scene()
      if random.chance(0.1) {
        try scene.addWildcard(ports: first, isIstio: isIstio)
        try scene.login("wild", "{kind: \(isIstio ? "VirtualService" : "HTTPRoute"), name: wild-test}")
      } else {
        try scene.apply(Scene.documents(ports: first, isIstio: isIstio))
        let changes = Scene.changes(isIstio: isIstio, port: first.1)
        for _ in 0...random.index(below: 3) { try changes[random.index(below: changes.count)](&scene) }
      }
      let before = try #require(try scene.guards(at: first.1), "seed \(seed)")
      let isExposed = scene.objects.contains { $0.key.name == Scene.name }
      let second = Scene.exposure(
        random.chance(0.3) ? "next" : "web", ports: isExposed && random.chance(0.4) ? ports[random.index(below: 2)] : first)
      let refusals = try run(&scene, second)
      guard refusals.isEmpty else {
        let isSame = !isIstio && second.securePort == first.1
        #expect(!isExposed || !isSame, "seed \(seed): \(refusals)")
        refused += 1
        continue
      }
      let after = try #require(try scene.guards(at: second.securePort), "seed \(seed)")
      #expect(!before.isEmpty, "seed \(seed)")
      if !after.isSuperset(of: before) { losses.append(Loss(seed: seed, guards: before.subtracting(after))) }
      kept.formUnion(after)
    }
    return (losses, kept, refused)
  }

  @Test func `without edits, a later run leaves what a first run would write`() throws {
    for (first, second): ((UInt16, UInt16), (UInt16, UInt16)) in [((80, 443), (8081, 8443)), ((8081, 8443), (80, 443))] {
      var (twice, once) = (Scene(), Scene())
      try twice.apply(Scene.documents(ports: first, isIstio: false))
      #expect(try twice.expose(Scene.exposure("next", ports: second)).refusals == [])
      try once.expose(Scene.exposure("next", ports: second))
      #expect(Set(twice.objects) == Set(once.objects))
      #expect(try twice.guards(at: second.1) == [] && twice.guards(at: first.1) == nil)
    }
  }

  @Test func `a host that is stored as Istio's objects is served, listed and removed, but not updated`() throws {
    var scene = Scene()
    try scene.apply(Scene.documents(ports: (80, 443), isIstio: true))
    try scene.apply(
      """
      {apiVersion: security.istio.io/v1, kind: AuthorizationPolicy,
        metadata: {name: \(Scene.name).sources, namespace: istio-system, labels: {\(Exposure.label.key): \(Exposure.label.value)}},
        spec: {selector: {matchLabels: {istio: ingressgateway}}, action: DENY, rules: [
          {from: [{source: {notRemoteIpBlocks: [10.0.0.0/8]}}], to: [{operation: {hosts: [\(Scene.host)], ports: ['443']}}]}]}}
      """)
    #expect(try scene.guards(at: 443) == ["policy"])
    // The list of addresses holds for every name that the listener serves.
    let rules = try #require(try scene.listeners().first { $0.port == 443 }?.access.requests.deny?.rules)
    #expect(!rules.isEmpty && !rules.flatMap(\.operations).joined().contains { $0.attribute == .host })

    let listed = ExposedHost.all(among: scene.objects)
    #expect(listed.map(\.host) == [Scene.host] && listed.map(\.options) == [["allow-from=10.0.0.0/8"]])
    #expect(listed.flatMap(\.routes).map(\.targets) == [["web:9080"]])

    let update = try scene.expose(Scene.exposure())
    #expect(update.written.isEmpty && update.refusals.joined().contains("expose --remove \(Scene.host)"))

    let removal = ExposureRemoval(of: [Scene.host], path: nil, in: "default", among: scene.objects, after: nil).change
    #expect(removal.refusals == [] && Set(removal.dropped).isSuperset(of: scene.objects.map(\.key)))
  }

  @Test func `a host stays at its address`() throws {
    var (scene, inner) = (Scene(), Scene.exposure())
    try scene.expose(inner)
    inner.addresses = ["10.0.0.9"]
    try scene.expose(inner)
    #expect(try scene.expose(Scene.exposure()).written.contains { $0.text.contains("10.0.0.9") })
  }

  @Test(arguments: [
    ("ports: ['8443']", true), ("ports: ['443']", false), ("ports: ['443', '8443']", false), ("ports: ['9000']", false),
    ("hosts: ['shop.test:8443']", false), ("hosts: [shop.test, 'shop.test:*']", false),
  ])
  func `a port does not change if a policy holds only at the old one`(operation: String, isRefused: Bool) throws {
    var scene = Scene()
    try scene.expose(Scene.exposure(ports: (80, 8443)))
    try scene.add(
      .authorizationPolicy, "port", in: "istio-system", "action: DENY, rules: [{to: [{operation: {\(operation)}}]}]")
    #expect(try scene.expose(Scene.exposure()).refusals.isEmpty != isRefused)
  }

  @Test func `one of several backends is not replaced by guessing`() throws {
    var scene = Scene()
    try scene.expose(Scene.exposure())
    try scene.edit(.httpRoute, ["spec", "rules"], "backendRefs", to: "[{name: web, port: 9080}, {name: old, port: 9080}]")
    #expect(try scene.expose(Scene.exposure()).refusals == [])
    #expect(try scene.expose(Scene.exposure("next")).refusals.joined().contains("several backends"))
  }

  @Test(arguments: [true, false])
  func `a guard in front of no route keeps its name from another exposure`(isGuarded: Bool) throws {
    var scene = Scene()
    try scene.expose(Scene.exposure())
    if isGuarded { try scene.login("login", "{group: \(GatewayAPI.group), kind: Gateway, name: \(Scene.name)}") }
    scene.objects.removeAll { $0.key.kind == .httpRoute }
    let issuer = ObjectKey(kind: .clusterIssuer, namespace: "", name: "ca")
    let second = Exposure(namespace: "other", service: "web", port: 9080, issuer: issuer)
    try scene.apply(second.documents(for: Scene.host).joined(separator: "---\n"))
    try scene.add(.service, "web", in: "other", "ports: [{name: http, port: 9080}]")
    func removal(after trial: GatewayComparison?) -> ExposureChange {
      ExposureRemoval(of: [Scene.host], path: nil, in: "default", among: scene.objects, after: trial).change
    }
    let trial = try scene.comparison(for: removal(after: nil))
    #expect(trial.gains.contains { $0.losses.contains { $0.kind == .login } } == isGuarded)
    #expect(removal(after: trial).remarks.contains { $0.contains("stays closed") } == isGuarded)
  }

  @Test func `an open second name of a guarded service gets a remark`() throws {
    var scene = Scene()
    try scene.expose(Scene.exposure())
    #expect(try scene.expose(Scene.exposure(), host: "b.test").remarks == [])
    var byHost = scene
    try byHost.add(
      .authorizationPolicy, "host", in: "istio-system",
      "action: DENY, rules: [{to: [{operation: {hosts: [shop.test, 'shop.test:*']}}]}]")
    #expect(try byHost.expose(Scene.exposure(), host: "b.test").remarks.count == 1)
    try scene.login("login", "{kind: HTTPRoute, name: shop-test}")
    #expect(try scene.expose(Scene.exposure(), host: "b.test").remarks.count == 1)
    #expect(try scene.expose(Scene.exposure("next"), host: "c.test").remarks == [])
    try scene.login("second", "{kind: HTTPRoute, name: b-test}")
    #expect(try scene.expose(Scene.exposure(), host: "b.test").remarks == [])
  }

  @Test func `a login admits every user only by an asterisk, or as it is stored`() throws {
    var scene = Scene()
    var unlisted = Scene.exposure()
    (unlisted.options.provider, unlisted.options.clientID, unlisted.options.clientSecret) = (
      "https://id.test", "a", [ASCII.asterisk]
    )
    func refusals(_ exposure: Exposure) -> [String] {
      ExposurePlan(exposure, hosts: [Scene.host], among: scene.objects).change.refusals
    }
    #expect(refusals(unlisted).contains { $0.contains("--allow-user '*'") })
    var meant = unlisted
    meant.options.users = ["*"]
    let change = try scene.expose(meant)
    #expect(change.refusals == [])
    #expect(refusals(unlisted) == [] && !scene.objects.contains { $0.key.kind == .authorizationPolicy })
    unlisted.options.provider = "https://other.test"
    #expect(refusals(unlisted).count == 1)
  }
}

/// A loopback address means the host of the node on which `expose` ran.
@Suite struct ExposedLoopbackTests {
  /// - Parameter node: nil as 0.6.0 wrote it.
  private static func loopback(on node: String?) -> Exposure {
    var exposure = Scene.exposure("127.0.0.1")
    exposure.kind = .address
    exposure.node = node
    return exposure
  }

  /// The names of the ServiceEntries whose endpoint the gateway of n1 calls.
  private static func called(_ scene: Scene) throws -> [String] {
    let gateway = try Fixture.workload(
      nil, namespace: "istio-system", labels: GatewayDefinition.nodeDefault.publishedLabels, isGateway: true)
    let objects: [StoredObject] = scene.objects.enumerated().map { StoredObject($1, created: UInt64($0 + 1)) }
    let snapshot = MeshSnapshot.compile(
      revision: 1, registryVersion: 1, objects: objects + GatewayObjects.missingCertificates(among: objects),
      workloads: [gateway],
      settings: try Fixture.settings()
    ).snapshot
    return snapshot.clusters.filter { !$0.endpoints.isEmpty && $0.host.hasSuffix(Exposure.entryDomain) }.map {
      String($0.host.prefix { $0 != "." })
    }.removingRepeats()
  }

  @Test func `only that node calls it, and another node's address of the same text is another target`() throws {
    var scene = Scene()
    try scene.expose(Self.loopback(on: "n2"))
    #expect(try Self.called(scene) == [])
    for _ in 0..<2 {
      try scene.expose(Self.loopback(on: "n1"), host: "other.test")
      #expect(try Self.called(scene) == ["to-127-0-0-1-n1-9080"])
    }
  }

  @Test func `the same command on another node does not move the host name`() throws {
    var scene = Scene()
    try scene.expose(Self.loopback(on: "n2"))
    #expect(ExposedHost.all(among: scene.objects).flatMap(\.routes).map(\.node) == ["n2"])
    #expect(try scene.expose(Self.loopback(on: "n1")).refusals.count == 1)
  }

  @Test(arguments: [false, true])
  func `a stored entry without a node stays until each of its host names is exposed again`(isShared: Bool) throws {
    var scene = Scene()
    let hosts: [String] = isShared ? [Scene.host, "other.test"] : [Scene.host]
    for host in hosts { try scene.expose(Self.loopback(on: nil), host: host) }
    for host in hosts {
      #expect(try Self.called(scene) == ["to-127-0-0-1-9080"])
      #expect(scene.objects.compactMap(Exposure.targetOnEveryHost) == ["127.0.0.1:9080"])
      try scene.expose(Self.loopback(on: "n2"), host: host)
    }
    #expect(try Self.called(scene) == [] && scene.objects.compactMap(Exposure.targetOnEveryHost) == [])
    #expect(
      scene.objects.filter { $0.key.kind == .serviceEntry }.map(\.key.name) == [
        isShared ? "to-127-0-0-1-n2-9080.default" : "to-127-0-0-1-9080.default"
      ])
  }
}
