import Primitives
import TestSupport
import Testing

@testable import MeshCompiler
@testable import MeshObjects
@testable import SnapshotModel

/// Objects that are small by themselves, and whose product is not.
@Suite struct BudgetTests {
  /// `large` is the object that does not fit beside `other`.
  struct Product: Sendable, CustomTestStringConvertible {
    let testDescription: String
    let large: String
    let other: String
    init(_ name: String, _ large: String, beside other: String) {
      (testDescription, self.large, self.other) = (name, large, other)
    }
  }

  private static func list(_ count: Int, _ item: (Int) -> String) -> String {
    "[" + (1...count).map(item).joined(separator: ", ") + "]"
  }

  private static func object(_ kind: String, _ name: String, _ spec: String, group: String = "networking.istio.io/v1") -> String
  {
    "{apiVersion: \(group), kind: \(kind), metadata: {name: \(name), namespace: default}, spec: {\(spec)}}\n---\n"
  }

  private static func gatewayAPI(_ kind: String, _ name: String, _ spec: String) -> String {
    object(kind, name, spec, group: "gateway.networking.k8s.io/v1")
  }

  private static func mesh(mebibytes: String, _ text: String = "{}") -> String {
    """
    {apiVersion: v1, kind: ConfigMap, data: {mesh: '\(text)'},
     metadata: {name: istio, namespace: istio-system, annotations: {\(CompileBudget.annotation): '\(mebibytes)'}}}
    ---

    """
  }

  private static func routes(_ count: Int) -> String {
    list(count) { "{match: [{uri: {exact: /p\($0)}}], route: [{destination: {host: web}}]}" }
  }

  private static func delegating(_ count: Int, name: String = "root") -> String {
    object("VirtualService", name, "hosts: [\(name).example.com], http: \(list(count) { _ in "{delegate: {name: leaf}}" })")
  }

  private static func leaf(_ count: Int) -> String { object("VirtualService", "leaf", "http: \(routes(count))") }
  private static let ports = list(100) { "{port: \($0), name: http-\($0)}" }
  private static let wide = object("Service", "web", "ports: \(ports)", group: "v1")
  private static let entry = object(
    "ServiceEntry", "many", "hosts: \(list(100) { "h\($0).example.com" }), ports: [{number: 80, name: http, protocol: HTTP}]")
  private static let subsets = list(200) { "{name: v\($0)}" }
  private static let rules = list(16) { "{matches: \(list(8) { "{path: {value: /p\($0)}}" }), name: r\($0)}" }

  static let products = ofRoutes + ofJoins

  private static let ofRoutes = [
    Product("routes × delegated routes", delegating(100), beside: leaf(100)),
    Product("routes × ports", object("VirtualService", "web", "hosts: [web], http: \(routes(100))"), beside: wide),
    Product(
      "routes × hosts under a wildcard", object("VirtualService", "all", "hosts: ['*.example.com'], http: \(routes(100))"),
      beside: entry),
    Product(
      "a regular expression × ports",
      object("VirtualService", "web", #"hosts: [web], http: [{match: [{uri: {regex: '\pL{5}'}}], redirect: {uri: /}}]"#),
      beside: wide),
    Product(
      "connection routes × ports",
      object("VirtualService", "web", "hosts: [web], tcp: \(list(200) { _ in "{route: [{destination: {host: web}}]}" })"),
      beside: wide),
    Product(
      "routes × a gateway's hosts", object("VirtualService", "all", "hosts: ['*'], gateways: [door], http: \(routes(100))"),
      beside: object(
        "Gateway", "door",
        "selector: {a: b}, servers: [{port: {number: 80, name: http, protocol: HTTP}, hosts: \(list(100) { "h\($0).com" })}]")),
    Product(
      "routes × a gateway's servers", object("VirtualService", "one", "hosts: [a.com], gateways: [door], http: \(routes(100))"),
      beside: object(
        "Gateway", "door",
        "selector: {a: b}, servers: \(list(100) { "{port: {number: \($0), name: p\($0), protocol: HTTP}, hosts: ['*']}" })")),
    Product("subsets × ports", object("DestinationRule", "web", "host: web, subsets: \(subsets)"), beside: wide),
    Product("subsets × hosts", object("DestinationRule", "all", "host: '*.com', subsets: \(subsets)"), beside: entry),
    Product(
      "a hash table × ports",
      object(
        "DestinationRule", "web",
        "host: web, trafficPolicy: {loadBalancer: {consistentHash: {useSourceIp: true, maglev: {tableSize: 655373}}}}"),
      beside: wide),
    Product(
      "ports × written endpoints", wide,
      beside: """
        {apiVersion: v1, kind: Endpoints, metadata: {name: web}, subsets: [{addresses: \(list(250) { "{ip: 10.0.0.\($0)}" })},
         {addresses: \(list(250) { "{ip: 10.0.1.\($0)}" })}]}
        ---

        """),
    Product(
      "a Sidecar's listeners × services",
      object(
        "Sidecar", "own", "egress: \(list(200) { "{port: {number: \($0), protocol: HTTP}, bind: 127.0.0.1, hosts: ['*/*']}" })"),
      beside: entry),
    Product(
      "an HTTPRoute × its Service's ports",
      gatewayAPI("HTTPRoute", "web", "parentRefs: [{group: '', kind: Service, name: web}], rules: \(rules)"), beside: wide),
    Product(
      "an HTTPRoute × listeners", gatewayAPI("HTTPRoute", "all", "parentRefs: [{name: door}], rules: \(rules)"),
      beside: gatewayAPI(
        "Gateway", "door", "gatewayClassName: istio, listeners: \(list(64) { "{name: l\($0), port: \($0), protocol: HTTP}" })")),
    Product(
      "an HTTPRoute × the hosts of other routes", gatewayAPI("HTTPRoute", "all", "parentRefs: [{name: door}], rules: \(rules)"),
      beside: gatewayAPI("Gateway", "door", "gatewayClassName: istio, listeners: [{name: l, port: 80, protocol: HTTP}]")
        + (1...6).map { route in
          gatewayAPI("HTTPRoute", "r\(route)", "parentRefs: [{name: door}], hostnames: \(list(16) { "h\($0).r\(route).com" })")
        }.joined()),
    Product(
      "an Ingress's paths × TLS hosts",
      object(
        "Ingress", "web",
        """
        ingressClassName: istio, tls: \(list(100) { "{hosts: [h\($0).com], secretName: s}" }), rules: [{http: {paths:
         \(list(100) { "{path: /p\($0), pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}" })}}]
        """, group: "networking.k8s.io/v1"), beside: ""),
  ]

  private static func many(_ count: Int, _ document: (Int) -> String) -> String { (1...count).map(document).joined() }
  private static func envoy(_ kind: String, _ spec: String) -> String {
    object(kind, "all", spec, group: "gateway.envoyproxy.io/v1alpha1")
  }
  private static func secret(_ values: String) -> String {
    "{apiVersion: v1, kind: Secret, metadata: {name: s, namespace: default}, stringData: {\(values)}}\n---\n"
  }
  private static let long = String(repeating: "a", count: 100_000)
  private static let keyPair = secret("tls.crt: \(long), tls.key: a")
  private static let secureListeners = list(64) {
    "{name: l\($0), port: \($0), protocol: HTTPS, tls: {certificateRefs: [{name: s}]}}"
  }
  private static let plainListener = "gatewayClassName: istio, listeners: [{name: l, port: 80, protocol: HTTP}]"
  private static let selectors = list(1_000) { "{matchLabels: {a: v\($0)}}" }
  private static let addressed = many(10) { gateway in
    gatewayAPI("Gateway", "g\(gateway)", "\(plainListener), addresses: \(list(16) { "{value: 10.0.\(gateway).\($0)}" })")
  }
  private static let login = envoy(
    "SecurityPolicy", "targetRef: {group: networking.istio.io, kind: VirtualService, name: web}, basicAuth: {users: {name: s}}")

  private static let ofJoins = [
    Product(
      "selectors × routes",
      envoy("BackendTrafficPolicy", "targetSelectors: \(list(1_000) { "{kind: HTTPRoute, matchLabels: {a: v\($0)}}" })"),
      beside: many(200) { gatewayAPI("HTTPRoute", "r\($0)", "rules: []") }),
    Product(
      "a login × the users of its Secret", login, beside: secret(".htpasswd: \"\(String(repeating: "a\\n", count: 50_000))\"")),
    Product(
      "a login × the Gateways of its target", login,
      beside: object("VirtualService", "web", "hosts: [a.com], gateways: \(list(2_000) { "g\($0)" }), http: \(routes(1))")),
    Product(
      "Gateways × delegates",
      object(
        "VirtualService", "web",
        "hosts: [a.com], gateways: \(list(200) { "g\($0)" }), http: \(list(100) { "{delegate: {name: d\($0)}}" })"), beside: ""),
    Product(
      "listeners × a certificate", gatewayAPI("Gateway", "door", "gatewayClassName: istio, listeners: \(secureListeners)"),
      beside: keyPair),
    Product(
      "servers × a certificate",
      object(
        "Gateway", "door",
        "selector: {a: b}, servers: "
          + list(64) {
            "{port: {number: \($0), name: p\($0), protocol: HTTPS}, hosts: [a.com], tls: {mode: SIMPLE, credentialName: s}}"
          }),
      beside: keyPair),
    Product(
      "a ListenerSet × the CA certificates of its Gateway",
      gatewayAPI("ListenerSet", "more", "parentRef: {name: door}, listeners: \(secureListeners)"),
      beside: secret("ca.crt: \(long)")
        + gatewayAPI(
          "Gateway", "door",
          "\(plainListener), tls: {frontend: {default: {validation: {caCertificateRefs: [{group: '', kind: Secret, name: s}]}}}}"
        )),
    Product(
      "an advertisement × addresses",
      object("L2Advertisement", "all", "nodeSelectors: \(selectors)", group: "metallb.io/v1beta1"),
      beside: addressed),
    Product(
      "a pool × addresses",
      object(
        "IPAddressPool", "all", "addresses: [10.0.0.0/16], serviceAllocation: {serviceSelectors: \(selectors)}",
        group: "metallb.io/v1beta1"), beside: addressed),
    Product(
      "solvers × names",
      object(
        "Issuer", "ca",
        "acme: {server: 'https://ca.test/', privateKeySecretRef: {name: key}, solvers: "
          + "[{selector: {dnsZones: \(list(1_000) { "z\($0).com" })}, http01: {ingress: {}}}]}", group: "cert-manager.io/v1"),
      beside: many(3) { name in
        object(
          "Certificate", "c\(name)", "secretName: c\(name), issuerRef: {name: ca}, dnsNames: \(list(100) { "h\($0).com" })",
          group: "cert-manager.io/v1")
      }),
  ]

  @Test func `a login that does not fit keeps its targets, and lets nobody in`() throws {
    let users = Self.secret(".htpasswd: \"ann:{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ=\(String(repeating: "\\n", count: 50_000))\"")
    let route = Self.object("VirtualService", "web", "hosts: [a.com], gateways: [door], http: \(Self.routes(1))")
    var compiler = SnapshotCompiler(settings: try Fixture.settings())
    for (budget, isClosed) in [("4", true), ("8", false)] {
      compiler.replace(objects: Fixture.stored(Self.mesh(mebibytes: budget) + users + route + Self.login))
      _ = compiler.compile(revision: 1, registryVersion: 1)
      #expect(compiler.allLogins.map { $0.problem != nil } == [isClosed])
    }
  }

  @Test func `policies that all select all routes have a bounded status and few findings`() throws {
    let selectors = Self.list(50) { _ in "{kind: HTTPRoute, matchLabels: {}}" }
    let policies = Self.many(2) {
      Self.object("BackendTrafficPolicy", "p\($0)", "targetSelectors: \(selectors)", group: "gateway.envoyproxy.io/v1alpha1")
    }
    let objects = Fixture.stored(Self.many(40) { Self.gatewayAPI("HTTPRoute", "r\($0)", "rules: []") } + policies)
    let attachments = ResponsePolicyAttachments(objects)
    #expect(attachments.routes.count == 40 && attachments.findings.count == 32)
    let status = GatewayAPI.Status(objects: objects, services: [], domain: "cluster.local", address: "127.0.0.1")
    let shown = try #require(status.status(of: objects[41].key)).yaml
    #expect(shown.split(separator: "\n").count { $0.contains("ancestorRef") } == 16)
  }

  private func errors(applying text: String, to stored: String) -> [Finding] {
    Plan(applying: Fixture.changeSet(text), to: Fixture.stored(stored), settings: ReferenceRules.Settings()).findings.filter {
      $0.severity == .error
    }
  }

  private func leftOut(_ findings: [Finding]) -> [String] { findings.filter { $0.reason.contains("budget") }.map(\.object) }

  @Test(arguments: products) func `a product is refused when either object comes, and left out when it is stored`(
    _ product: Product
  )
    throws
  {
    let small = Self.mesh(mebibytes: "4")
    let name = try #require(Fixture.stored(product.large).first).key.description
    #expect(errors(applying: product.large + product.other, to: "") == [])
    #expect(errors(applying: product.other, to: small) == [])
    #expect(leftOut(errors(applying: product.large, to: small + product.other)) == [name])
    #expect(leftOut(errors(applying: small, to: product.large + product.other)) == [name])
    if errors(applying: product.large, to: small).isEmpty {
      #expect(leftOut(errors(applying: product.other, to: small + product.large)) == [name])
    }
    let compiled = try Fixture.compile(small + product.large + product.other, [try Fixture.workload("web")])
    #expect(leftOut(compiled.findings) == [name])
  }

  @Test func `two thousand routes that each delegate to two thousand do not fit the default`() throws {
    let objects = Fixture.stored(Self.leaf(2_000) + Self.delegating(2_000))
    let plan = Plan(applying: Fixture.changeSet(Self.delegating(2_000)), to: [objects[0]], settings: ReferenceRules.Settings())
    #expect(plan.findings.map(\.reason).contains { $0.contains("does not fit the budget of 512 MiB") })
    let compiled = MeshSnapshot.compile(
      revision: 1, registryVersion: 1, objects: objects, workloads: [try Fixture.workload("web")],
      settings: try Fixture.settings())
    #expect(leftOut(compiled.findings) == ["VirtualService default/root"])
    #expect(compiled.snapshot.routes("web", 9080).count == 1)
  }

  @Test func `objects that each fit do not fit together, and the youngest of equals is refused`() {
    let stored = Self.mesh(mebibytes: "4") + Self.leaf(40) + Self.delegating(40, name: "a")
    #expect(errors(applying: Self.delegating(2, name: "b"), to: stored) == [])
    #expect(leftOut(errors(applying: Self.delegating(40, name: "b"), to: stored)) == ["VirtualService default/b"])
  }

  @Test func `an object that was left out does not hold up other changes, and comes back when it fits`() throws {
    let stored = Self.mesh(mebibytes: "4") + Self.leaf(100) + Self.delegating(100)
    #expect(errors(applying: Self.wide, to: stored) == [])
    var compiler = SnapshotCompiler(settings: try Fixture.settings())
    compiler.replace(objects: Fixture.stored(stored))
    compiler.put(try Fixture.workload("web"))
    #expect(compiler.compile(revision: 1, registryVersion: 1).snapshot.routes("root.example.com", 80).isEmpty)
    compiler.put(Fixture.stored(Self.leaf(2))[0])
    let (snapshot, findings) = compiler.compile(revision: 2, registryVersion: 1)
    #expect(snapshot.routes("root.example.com", 80).count == 200 && leftOut(findings).isEmpty)
    compiler.put(Fixture.stored(Self.leaf(100))[0])
    #expect(leftOut(compiler.compile(revision: 3, registryVersion: 1).findings) == ["VirtualService default/root"])
    compiler.replace(objects: [])
    #expect(compiler.compile(revision: 4, registryVersion: 1).findings.isEmpty)
    #expect(compiler.objects.keys.isEmpty && compiler.objects.budget.used == 0)
  }

  @Test func `a policy that does not fit denies all calls to its workloads`() throws {
    let aliases = Self.mesh(mebibytes: "1", "trustDomainAliases: \(Self.list(100) { "d\($0).com" })")
    let principals = Self.list(200) { "cluster.local/ns/a/sa/s\($0)" }
    let policy = Self.object(
      "AuthorizationPolicy", "some", "rules: [{from: [{source: {principals: \(principals)}}]}]", group: "security.istio.io/v1")
    #expect(leftOut(errors(applying: policy, to: aliases)) == ["AuthorizationPolicy default/some"])
    let access = try Fixture.compile(aliases + policy, [try Fixture.workload("web")]).snapshot.localWorkloads[0].access
    for rules in [access.requests.deny, access.connections.deny] {
      let rule = try #require(rules?.rules.first)
      #expect(rule.sources.isEmpty && rule.operations.isEmpty && rule.conditions.isEmpty)
    }
  }

  @Test(arguments: ["0", "lots", "99999999999999999999"]) func `a budget that is none is refused`(text: String) {
    #expect(errors(applying: Self.mesh(mebibytes: text), to: "").map(\.reason) == ["'\(text)' is no budget"])
  }

  @Test(arguments: sampled(1...UInt64(5))) func `the objects that fit do not depend on the order of changes`(seed: UInt64) {
    let pool = Fixture.stored(Self.mesh(mebibytes: "16")) + Self.products.flatMap { Fixture.stored($0.large + $0.other) }
    var random = SeededGenerator(seed: seed)
    var (stepwise, held) = (CompileBudget(domain: "cluster.local"), [ObjectKey: StoredObject]())
    for object in [pool[0]] + (0..<60).map({ _ in pool[random.index(below: pool.count)] }) {
      held[object.key] = random.chance(0.3) ? nil : object
      if held[object.key] == nil { stepwise.remove(object.key) } else { stepwise.put(object) }
      stepwise.settle()
      var whole = CompileBudget(domain: "cluster.local")
      for object in held.values { whole.put(object) }
      whole.settle()
      #expect(stepwise.leftOut == whole.leftOut && stepwise.used == whole.used && whole.used <= whole.limit)
    }
  }

  @Test func `wildcard routes of one Gateway stand behind the hosts of another only as far as there is room`() {
    let gateways = ["a", "b"].map {
      Self.gatewayAPI("Gateway", $0, "gatewayClassName: istio, listeners: [{name: l, port: 80, protocol: HTTP}]")
    }
    let routes =
      Self.gatewayAPI("HTTPRoute", "hosts", "parentRefs: [{name: a}], hostnames: \(Self.list(16) { "h\($0).com" })")
      + Self.gatewayAPI("HTTPRoute", "all", "parentRefs: [{name: b}], rules: \(Self.rules)")
    let topology = GatewayAPI.Topology(
      objects: Fixture.stored(gateways.joined() + routes), services: ChunkedArray(), domain: "cluster.local")
    #expect(GatewayAPI.SharedPortBudget.excess(among: [0, 1], topology, room: 4 << 20) == [])
    #expect(GatewayAPI.SharedPortBudget.excess(among: [0, 1], topology, room: 1 << 20) == [1])
  }

  @Test func `what is made of Ingresses holds no copy of them`() {
    let backend = "backend: {service: {name: web, port: {number: 80}}}"
    let rules = Self.list(20) { "{host: h\($0).com, http: {paths: [{path: /, pathType: Prefix, \(backend)}]}}" }
    let ingress = Self.object("Ingress", "web", "ingressClassName: istio, rules: \(rules)", group: "networking.k8s.io/v1")
    func made(_ text: String) -> [StoredObject] { IngressRules(Fixture.stored(text), domain: "a", rootNamespace: "b").objects }
    #expect(made(ingress).count == 21 && made(ingress).allSatisfy(\.object.canonical.isEmpty))
    #expect(zip(made(ingress), made(ingress.replacing("h20.com", with: "new.com"))).count { $0 != $1 } == 1)
  }
}
