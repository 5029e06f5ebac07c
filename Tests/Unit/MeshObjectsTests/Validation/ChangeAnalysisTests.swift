import Primitives
import Testing

@testable import MeshObjects

/// What `apply` says of the objects that it is given beside their own form: all that `analyze` knows of them.
@Suite struct ChangeAnalysisTests {
  private static let service = Fixture.object(
    "Service", "api", spec: "selector: {app: api}\nports: [{port: 80, name: http}, {port: 81, name: http-metrics}]")

  private static func route(_ destination: String, name: String = "api") -> String {
    Fixture.object("VirtualService", name, spec: "hosts: [\(name)]\nhttp:\n- route: [{destination: {\(destination)}}]")
  }

  private static func findings(_ text: String, over state: String = "", ports: [String: Set<UInt16>] = [:]) -> [Finding] {
    var settings = ReferenceRules.Settings(registeredHosts: Set(ports.keys))
    settings.registeredPorts = ports.filter { !$0.value.isEmpty }
    return Plan(applying: Fixture.changeSet(text), to: Fixture.stored(state), settings: settings).findings
  }

  @Test(arguments: [
    ("host: api, port: {number: 5000}", ["IST0101 spec.http[0].route[0].destination.port"]),
    ("host: api", ["IST0112 spec.http[0].route[0].destination"]), ("host: api, port: {number: 81}", []),
    ("host: other, subset: v1", ["IST0101 spec.http[0].route[0].destination.host"]),
  ])
  func `a route to a port that is not there, or to none of several, is a warning`(destination: String, wanted: [String]) {
    for (text, state) in [(Self.service + Self.route(destination), ""), (Self.route(destination), Self.service)] {
      let found = Self.findings(text, over: state)
      #expect(found.map { "\($0.code) \($0.path)" } == wanted)
      #expect(found.allSatisfy { $0.severity == .warning && $0.line > 0 && $0.object == "VirtualService default/api" })
    }
  }

  @Test func `of a service that is only registered the ports count as far as they are known`() {
    let host = "api.default.svc.cluster.local"
    #expect(Self.findings(Self.route("host: api, port: {number: 5000}"), ports: [host: []]).isEmpty)
    #expect(Self.findings(Self.route("host: api, port: {number: 5000}"), ports: [host: [5000]]).isEmpty)
    #expect(Self.findings(Self.route("host: api, port: {number: 5000}"), ports: [host: [80]]).map(\.code) == ["IST0101"])
    #expect(Self.findings(Self.route("host: api"), ports: [host: [80, 81]]).map(\.code) == ["IST0112"])
    // Where a Service says them, those are the ones.
    let found = Self.findings(Self.route("host: api, port: {number: 5000}"), over: Self.service, ports: [host: []])
    #expect(found.map(\.path.description) == ["spec.http[0].route[0].destination.port"])
  }

  @Test func `an export finds its service among the stored and the registered ones`() {
    let export = "apiVersion: multicluster.x-k8s.io/v1beta1\nkind: ServiceExport\nmetadata: {name: api}\n"
    #expect(Self.findings(export).map(\.code) == ["MESH0071"])
    #expect(Self.findings(export, over: Self.service).isEmpty)
    #expect(Self.findings(export, ports: ["api.default.svc.cluster.local": []]).isEmpty)
    #expect(
      Self.findings(
        Self.route("host: api.default.svc.clusterset.local, port: {number: 80}"), over: export + "---\n" + Self.service
      ).isEmpty)
  }

  @Test(arguments: [(80, true), (90, true), (91, false)])
  func `a shared name has the ports of this site and of the others`(port: Int, exists: Bool) {
    let (own, host) = ("api.default.svc.cluster.local", "api.default.svc.clusterset.local")
    let route = Self.route("host: \(host), port: {number: \(port)}")
    for found in [
      Self.findings(route, over: Self.service, ports: [host: [90]]), Self.findings(route, ports: [host: [90], own: [80]]),
    ] {
      #expect(found.map(\.code) == (exists ? [] : ["IST0101"]))
    }
  }

  @Test func `tenants own shared names once anything is exported or imported`() {
    let entry = Fixture.object(
      "ServiceEntry", "db",
      spec: "hosts: [db.other.svc.clusterset.local]\nresolution: DNS\nports: [{number: 80, name: http, protocol: HTTP}]")
    func isRefused(over state: String = "", hasImports: Bool = false) -> Bool {
      var settings = ReferenceRules.Settings()
      (settings.isolatesTenants, settings.hasImports) = (true, hasImports)
      return Plan(applying: Fixture.changeSet(entry), to: Fixture.stored(state), settings: settings).hasErrors
    }
    #expect(!isRefused() && isRefused(hasImports: true))
    #expect(isRefused(over: "apiVersion: multicluster.x-k8s.io/v1beta1\nkind: ServiceExport\nmetadata: {name: api}\n"))
  }

  @Test(arguments: ["group: multicluster.x-k8s.io, kind: ServiceImport", "group: networking.istio.io, kind: Gateway"])
  func `a parent of a kind that takes no routes is a warning`(type: String) {
    let route =
      "apiVersion: gateway.networking.k8s.io/v1\nkind: HTTPRoute\nmetadata: {name: r}\nspec: {parentRefs: [{\(type), name: api}]}\n"
    #expect(Self.findings(route).contains { $0.path.description == "spec.parentRefs[0].kind" && $0.severity == .warning })
  }

  @Test func `an imported service is known under its shared name`() {
    let host = "api.default.svc.clusterset.local"
    #expect(Self.findings(Self.route("host: \(host), port: {number: 80}"), over: Self.service, ports: [host: []]).isEmpty)
  }

  @Test(arguments: ["HTTPRoute", "Ingress"])
  func `a backend's port that its Service does not have is a warning`(kind: String) {
    let route =
      kind == "Ingress"
      ? "apiVersion: networking.k8s.io/v1\nkind: Ingress\nmetadata: {name: r}\nspec: {ingressClassName: istio, defaultBackend: {service: {name: api, port: {number: 82}}}}\n"
      : "apiVersion: gateway.networking.k8s.io/v1\nkind: HTTPRoute\nmetadata: {name: r}\nspec: {rules: [{backendRefs: [{name: api, port: 82}]}]}\n"
    let found = Self.findings(route, over: Self.service)
    #expect(found.map(\.code) == ["IST0101"] && found.first?.reason == "api.default.svc.cluster.local has no port 82")
  }

  @Test func `two rule sets for one host, two Gateways for one port, and two protocols for one are said`() {
    #expect(Self.findings(Self.route("host: api, port: {number: 80}", name: "api"), over: Self.service).isEmpty)
    let second = Self.route("host: api, port: {number: 80}").replacing("name: api\n", with: "name: second\n")
    let other = Self.findings(second, over: Self.service + Self.route("host: api, port: {number: 80}"))
    #expect(other.map(\.code) == ["IST0109"] && other.first?.object == "VirtualService default/second")
    func gateway(_ name: String) -> String {
      Fixture.object(
        "Gateway", name,
        spec: "selector: {istio: ingressgateway}\nservers: [{port: {number: 80, name: http, protocol: HTTP}, hosts: ['*']}]")
    }
    #expect(Self.findings(gateway("a"), over: gateway("b")).map(\.code) == ["IST0145"])
  }

  @Test func `an object that asks not to be told is left in peace, and nothing is said twice`() {
    let quiet = Self.route("host: api").replacing(
      "metadata:\n", with: "metadata:\n  annotations: {galley.istio.io/analyze-suppress: 'IST0112'}\n")
    #expect(Self.findings(quiet, over: Self.service).isEmpty)
    let rule = Fixture.object("DestinationRule", "d", spec: "host: api\ntrafficPolicy: {tls: {mode: SIMPLE}}")
    #expect(Self.findings(rule, over: Self.service).map(\.code) == ["IST0128"])
  }

  // MARK: One change among many objects

  private static func many(_ count: Int) -> ConfigurationIndex {
    var text = ""
    for index in 0..<count {
      text += Fixture.object("Service", "s\(index)", spec: "selector: {app: s\(index)}\nports: [{port: 80, name: http}]")
      text += Fixture.object(
        "DestinationRule", "s\(index)", spec: "host: s\(index)\nsubsets: [{name: v1, labels: {version: v1}}]")
      text += route("host: s\(index), port: {number: 80}, subset: v1", name: "s\(index)")
    }
    return ConfigurationIndex(Fixture.stored(text))
  }

  @Test func `what a change is looked at with does not grow with the configuration`() throws {
    let change = try #require(
      Fixture.changeSet(Self.route("host: s3, port: {number: 80}, subset: v1", name: "s7")).objects.first)
    let related = [10, 400].map { Self.many($0).related(to: change).map(\.description).sorted() }
    let wanted = ["DestinationRule default/s3", "DestinationRule default/s7", "Service default/s3", "Service default/s7"]
    #expect(related[0] == related[1])
    #expect(related[0] == (wanted + ["VirtualService default/s3", "VirtualService default/s7"]).sorted())
    let rule = try #require(Self.many(50)[ObjectKey(kind: .destinationRule, namespace: "default", name: "s7")])
    #expect(Self.many(50).concerned(by: rule.object).map(\.name).sorted() == ["s7", "s7"])
  }

  @Test func `planning leaves the state as it was`() throws {
    var state = Self.many(8)
    let before = state.keys.map { state[$0] }
    let settings = ReferenceRules.Settings()
    let texts = [Self.route("host: s1", name: "s2"), Self.route("host: s1", name: "new"), Self.service]
    for text in texts {
      let plan = Plan(applying: Fixture.changeSet(text), to: &state, settings: settings)
      #expect(plan.changes.count == 1)
      #expect(state.keys.map { state[$0] } == before)
    }
    let gone = ObjectKey(kind: .service, namespace: "default", name: "s4")
    let plan = Plan(deleting: [gone], from: &state, settings: settings)
    #expect(Set(plan.findings.map(\.object)) == ["DestinationRule default/s4", "VirtualService default/s4"])
    #expect(state.keys.map { state[$0] } == before)
    #expect(Plan(deleting: [gone], from: before.compactMap { $0 }, settings: settings).findings == plan.findings)
  }
}
