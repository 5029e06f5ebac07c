import Testing

@testable import MeshObjects

@Suite struct MigrationVerdictTests {
  private static func object(_ kind: String, _ spec: String, name: String = "a", group: String = "networking.istio.io/v1")
    -> String
  {
    "---\napiVersion: \(group)\nkind: \(kind)\nmetadata: {name: \(name)}\nspec: \(spec)\n"
  }
  private static func route(_ host: String, _ more: String = "") -> String {
    object("VirtualService", "{hosts: [a], http: [{route: [{destination: {host: \(host)}}]\(more)}]}")
  }
  private static func gateway(class name: String) -> String {
    object(
      "Gateway", "{gatewayClassName: \(name), listeners: [{name: l, port: 80, protocol: HTTP, hostname: a.test}]}", group: api)
  }
  private static func httpRoute(_ host: String) -> String {
    object("HTTPRoute", "{parentRefs: [{name: a}], hostnames: [\(host)]}", group: api)
  }
  private static let api = "gateway.networking.k8s.io/v1"

  @Test(arguments: [
    ("certificates: []", true), ("noSuchSetting: 1", true), ("defaultConfig: {concurrency: 0}", true),
    ("accessLogFormat: '%CEL(request.headers[x-user])%'", true), ("accessLogFormat: '%CEL(xds.filter_chain_name)%'", false),
    ("accessLogFormat: '%CEL(xds.listener_direction==1?source.port:nil)%'", true), ("defaultConfig: {concurrency: 2}", false),
    ("zoneAwareLbSetting: {enabled: true}", false),
  ])
  func `a setting that does the same with Istio leaves the mesh's configuration in force`(setting: String, isWhole: Bool) {
    let text = Self.object("IstioOperator", "{meshConfig: {\(setting)}}", group: "install.istio.io/v1alpha1")
    #expect(verdict(["a.yaml": text]).objects.map(\.outcome) == [isWhole ? .inForce : .partly])
  }

  private func verdict(_ files: KeyValuePairs<String, String>) -> MigrationVerdict {
    MigrationVerdict(files.map { ConfigSource(name: $0, text: $1) })
  }

  private static let cases: [(String, [MigrationVerdict.Outcome])] = [
    (route("a"), [.inForce]), (route("a", ", match: [{statPrefix: x, port: 80}]"), [.partly]),
    (route("a", ", timeot: 1s"), [.refused]),
    (object("ProxyConfig", "{}", group: "networking.istio.io/v1beta1"), [.withoutEffect]),
    (route("{{ .Values.host }}") + route("a"), [.notRendered, .inForce]), (route("'${HOST}'"), [.notRendered]),
    (route("[a"), [.refused]),
    (object("VirtualService", "\n  hosts:\n  - #@ data.values.host\n  gateways: [a]"), [.notRendered]),
    (object("Deployment", "{}", group: "apps/v1") + object("Service", "{ports: [{port: 80}]}", group: "v1"), []),
    (object("Service", "{ports: [{port: 80}], loadBalancerSourceRanges: [10.0.0.0/8]}", group: "v1"), [.refused]),
    (object("NetworkPolicy", "{}", group: "networking.k8s.io/v1"), [.notIstios]),
    (
      gateway(class: "istio") + httpRoute("a.test") + httpRoute("b.test").replacing("{name: a}\nspec", with: "{name: b}\nspec"),
      [.inForce, .inForce, .withoutEffect]
    ),
    (gateway(class: "envoy") + httpRoute("a.test"), [.notIstios, .notIstios]),
    (gateway(class: "istio-waypoint") + httpRoute("a.test"), [.inForce, .withoutEffect]),
    (gateway(class: "istio-east-west"), [.withoutEffect]),
    (
      object(
        "IstioOperator", "{meshConfig: {outboundTrafficPolicy: {mode: REGISTRY_ONY}}}", group: "install.istio.io/v1alpha1"),
      [.refused]
    ),
    (object("HelmRelease", "{values: {meshConfig: {ca: {}}}}", group: "helm.toolkit.fluxcd.io/v2"), [.partly]),
    (object("Application", "{source: {helm: {valuesObject: {meshConfig: {}}}}}", group: "argoproj.io/v1alpha1"), [.inForce]),
    (object("WorkloadEntry", "{network: other}"), [.partly]),
    (
      object(
        "Gateway",
        "{servers: [{port: {number: 443, name: t, protocol: HTTPS}, hosts: ['*'], "
          + "tls: {mode: SIMPLE, credentialName: c, minProtocolVersion: TLSV1_1}}]}"), [.partly]
    ),
    ("name: values of a chart\n", []), (route("a", ", match: [{uri: {regex: '(a$'}}]"), [.refused]),
    (object("Namespace", "{}", name: "a", group: "v1").replacing("{name: a}", with: "\n  name: _"), []),
    (route("a") + "$patch: delete\n", [.notRendered]),
    (object("IstioOperator", "{meshConfig: {disablePolicyChecks: true}}", group: "install.istio.io/v1alpha1"), [.inForce]),
    (
      object(
        "Gateway", "{servers: [{port: {number: 443, name: t, protocol: TLS}, hosts: ['*'], tls: {mode: AUTO_PASSTHROUGH}}]}"),
      [.inForce]
    ),
  ]

  @Test(arguments: cases) func `each object has its outcome, and a cause unless it is in force`(
    text: String, wanted: [MigrationVerdict.Outcome]
  ) {
    let verdict = verdict(["a.yaml": text])
    #expect(verdict.objects.map(\.outcome) == wanted)
    #expect(verdict.objects.allSatisfy { $0.causes.isEmpty == ($0.outcome == .inForce) })
    #expect(verdict.isWhole == (wanted.filter { $0 != .notRendered } == [.inForce]))
  }

  @Test func `apply says that the mesh settings of an IstioOperator are skipped`() {
    let text = Self.object("IstioOperator", "{meshConfig: {accessLogFile: /dev/stdout}}", group: "install.istio.io/v1alpha1")
    let warnings = ChangeSet([ConfigSource(name: "a.yaml", text: text)]).findings.filter { $0.severity == .warning }
    #expect(warnings.map(\.path.description) == ["spec.meshConfig"])
  }

  @Test(arguments: [("tcp-stats-filter-1.15", MigrationVerdict.Outcome.notIstios), ("own", .withoutEffect)])
  func `a filter for an earlier Istio counts unless Istio has installed it`(name: String, wanted: MigrationVerdict.Outcome) {
    let spec =
      "{configPatches: [{applyTo: CLUSTER, match: {proxy: {proxyVersion: '^1.15'}}, patch: {operation: MERGE, value: {}}}]}"
    let text = Self.object("EnvoyFilter", spec, name: name, group: "networking.istio.io/v1alpha3")
    #expect(verdict(["a.yaml": text]).objects.map(\.outcome) == [wanted])
  }

  @Test func `mesh settings are read in Protobuf's spelling, too`() {
    let mesh = "{default_config: {tracing: {max_path_tag_length: 99, zipkin: {}, custom_tags: {a_b: {literal: {value: c}}}}}}"
    let text = "{apiVersion: v1, kind: ConfigMap, metadata: {name: istio, namespace: istio-system}, data: {mesh: '\(mesh)'}}"
    let tracer = MeshConfiguration.of(Fixture.changeSet(text).objects.first)?.telemetry.tracer
    #expect(tracer?.urlBytesMax == 99 && tracer?.tags.map(\.key) == ["a_b"])
  }

  @Test(arguments: [("a.test", "default", 0), ("b.test", "default", 1), ("a.test", "other", 1)])
  func `apply warns of a route that no listener takes`(host: String, namespace: String, warnings: Int) {
    let spec = "{parentRefs: [{name: a, namespace: default}], hostnames: [\(host)]}"
    let route = Self.object("HTTPRoute", spec, name: "a, namespace: \(namespace)", group: Self.api)
    let plan = Plan(
      applying: Fixture.changeSet(route), to: Fixture.stored(Self.gateway(class: "istio")), settings: ReferenceRules.Settings())
    #expect(plan.findings.map(\.path.description) == Array(repeating: "spec.parentRefs[0]", count: warnings))
  }

  @Test func `a cause has the line of its file`() {
    let verdict = verdict(["a.yaml": Self.route("a") + Self.route("a", ", timeot: 1s")])
    #expect(verdict.objects.map(\.line) == [2, 7])
    #expect(verdict.objects.flatMap(\.causes).map(\.line) == [10])
  }

  @Test func `overlays have their own variants, namespaces and patches`() {
    let verdict = verdict([
      "one/a.yaml": Self.gateway(class: "istio"), "one/r.yaml": Self.httpRoute("a.test"),
      "two/a.yaml": Self.gateway(class: "envoy"),
      "three/kustomization.yaml": "namespace: shop\npatches: [{path: ../p/a.yaml}]", "three/in/a.yaml": Self.route("a"),
      "p/a.yaml": Self.object("VirtualService", "{hosts: [a]}"),
    ])
    #expect(verdict.objects.map(\.outcome) == [.inForce, .inForce, .notIstios, .inForce, .notRendered])
    #expect(verdict.objects.map(\.name).contains("shop/a"))
  }

  @Test func `the gateways that Gateways select are steps, with the file that installs them`() {
    let gateway = Self.object(
      "Gateway", "{selector: {istio: inner}, servers: [{port: {number: 80, name: h, protocol: HTTP}, hosts: ['*']}]}")
    let install = Self.object(
      "IstioOperator", "{components: {ingressGateways: [{name: inner, namespace: edge, label: {istio: inner}}]}}",
      group: "install.istio.io/v1alpha1")
    #expect(verdict(["g.yaml": gateway]).steps.map { $0.reason.contains("none of these files") } == [true])
    #expect(
      verdict(["g.yaml": gateway, "i.yaml": install]).steps.map(\.command)
        == ["mesh-node gateway add inner -n edge --label app=istio-ingressgateway"])
  }

  @Test func `each selected gateway is a step, with an address where its port is taken`() {
    let gateway = Self.object(
      "Gateway", "{selector: {app: dev}, servers: [{port: {number: 80, name: h, protocol: HTTP}, hosts: ['*']}]}",
      name: "a, namespace: foo")
    func steps(scoped: Bool) -> [MigrationVerdict.Step] {
      let pilot = "pilot: {k8s: {env: [{name: PILOT_SCOPE_GATEWAY_TO_NAMESPACE, value: '\(scoped)'}]}}"
      let gateways = ["foo", "bar"].map { "{name: dev, namespace: \($0), label: {app: dev, istio: dev}}" }.joined(
        separator: ", ")
      let install = Self.object(
        "IstioOperator", "{components: {\(pilot), ingressGateways: [\(gateways)]}}", group: "install.istio.io/v1alpha1")
      return verdict(["g.yaml": gateway, "i.yaml": install]).steps
    }
    let first = "mesh-node gateway add dev -n foo"
    #expect(steps(scoped: false).map(\.command) == [first, "mesh-node gateway add dev -n bar --address ADDRESS"])
    #expect(steps(scoped: true).map(\.command) == [nil, first])
    #expect(steps(scoped: true).first?.reason.hasPrefix("apply i.yaml, too") == true)
  }

  @Test func `the gateway of a Gateway has the name, account and labels that Istio gives it`() {
    let named = Self.object(
      "Gateway",
      "{gatewayClassName: istio, infrastructure: {labels: {tier: edge}}, listeners: [{name: l, port: 80, protocol: HTTP}]}",
      name: "a, annotations: {gateway.istio.io/name-override: edge}", group: Self.api)
    #expect(
      verdict(["a.yaml": named]).steps.map(\.command)
        == ["mesh-node gateway add edge --for a -n default --label tier=edge --service-account a-istio"])
    let inner = Self.object("GatewayClass", "{controllerName: istio.io/gateway-controller}", name: "inner", group: Self.api)
    #expect(
      verdict(["a.yaml": inner + Self.gateway(class: "inner")]).steps.map(\.command)
        == ["mesh-node gateway add a-inner --for a -n default"])
  }

  @Test(arguments: [(80, true), (8080, false)])
  func `a patch for the target port of Istio's gateway needs that port`(port: Int, isNeeded: Bool) {
    let patch =
      "{applyTo: LISTENER, match: {context: GATEWAY, listener: {portNumber: 8080}}, "
      + "patch: {operation: MERGE, value: {per_connection_buffer_limit_bytes: 100000}}}"
    let text =
      Self.object("Gateway", "{servers: [{port: {number: \(port), name: a, protocol: HTTP}, hosts: ['*']}]}")
      + Self.object("EnvoyFilter", "{configPatches: [\(patch)]}", group: "networking.istio.io/v1alpha3")
    #expect(verdict(["a.yaml": text]).steps.contains { $0.reason.contains("--port 80:8080") } == isNeeded)
  }

  @Test func `an adopted class is judged as the mesh's own`() {
    let source = ConfigSource(name: "a.yaml", text: Self.gateway(class: "envoy") + Self.httpRoute("b.test"))
    let verdict = MigrationVerdict([source], adopting: ["envoy"])
    #expect(verdict.objects.map(\.outcome) == [.inForce, .withoutEffect])
    #expect(verdict.steps.map(\.command) == ["mesh-node gateway adopt envoy", "mesh-node gateway add --for a -n default"])
  }
}
