import Primitives
import Testing

@testable import MeshCompiler
@testable import MeshObjects
@testable import SnapshotModel

/// The annotations and parameters of a Gateway of the Gateway API.
@Suite struct GatewayInfrastructureTests {
  private static let hops = "proxy.istio.io/config: 'gatewayTopology: {numTrustedProxies: 2}'"
  private static let reference = "parametersRef: {group: '', kind: ConfigMap, name: shape}"

  private static func gateway(_ name: String = "a", own: String = "", _ infrastructure: String = "") -> String {
    "{apiVersion: gateway.networking.k8s.io/v1, kind: Gateway, metadata: {name: \(name), annotations: {\(own)}}, spec: {gatewayClassName: istio, "
      + "infrastructure: {\(infrastructure)}, listeners: [{name: h, port: 80, protocol: HTTP, hostname: \(name).test}]}}\n---\n"
  }

  private static func map(_ key: String, _ patch: String) -> String {
    "{apiVersion: v1, kind: ConfigMap, metadata: {name: shape}, data: {\(key): \"\(patch)\"}}\n---\n"
  }

  private static func pod(_ template: String) -> String { map("deployment", "spec: {template: {\(template)}}") }

  private static func compile(_ text: String) throws -> (snapshot: MeshSnapshot, findings: [Finding]) {
    try #require(!Fixture.changeSet(text).hasErrors)
    let labels = GatewayDefinition.nodeDefault.publishedLabels
    return try Fixture.compile(text, [Fixture.workload(nil, namespace: "istio-system", labels: labels, isGateway: true)])
  }

  private static let settings: [(String, [ListenerSetting])] = [
    (gateway(own: hops), [.trustedHops(2)]), (gateway("a", "annotations: {\(hops)}"), [.trustedHops(2)]),
    (gateway(own: hops, "annotations: {a: b}"), []),
    (gateway("a", reference) + pod("metadata: {annotations: {\(hops)}}"), [.trustedHops(2)]),
    (
      gateway(own: "proxy.istio.io/config: '{gatewayTopology: {proxyProtocol: {}}, proxyHeaders: {server: {value: door}}}'"),
      [.proxyProtocol(isOptional: false), .serverName("door")]
    ),
    (gateway(own: hops) + gateway("b", own: hops), [.trustedHops(2)]),
    (gateway(own: connections("profile: EDGE")), [.underscores(.reject), .mergesSlashes, .escapedSlashes(.redirect)]),
    (gateway() + mesh("profile: EDGE"), [.mergesSlashes, .escapedSlashes(.redirect)]),
    (gateway() + mesh("profile: EDGE, httpMergeSlashes: false, httpPathWithEscapedSlashesAction: KEEP_UNCHANGED"), []),
    (
      gateway(own: connections("httpPathWithEscapedSlashesAction: KEEP_UNCHANGED")) + mesh("profile: EDGE"),
      [.mergesSlashes, .escapedSlashes(.redirect), .escapedSlashes(.keep)]
    ),
  ]

  private static func connections(_ settings: String) -> String { "proxy.istio.io/config: 'connectionSettings: {\(settings)}'" }

  private static func mesh(_ settings: String) -> String {
    "{apiVersion: v1, kind: ConfigMap, metadata: {name: istio, namespace: istio-system}, "
      + "data: {mesh: 'defaultConfig: {connectionSettings: {\(settings)}}'}}\n---\n"
  }

  @Test(arguments: settings) func `the annotation for the proxy sets up the Gateway's listeners`(
    text: String, wanted: [ListenerSetting]
  ) throws {
    #expect(try Self.compile(text).snapshot.gateways.map(\.settings) == [wanted])
  }

  @Test func `a Gateway does not choose whom its neighbour at the port trusts`() throws {
    let (snapshot, findings) = try Self.compile(Self.gateway(own: Self.hops) + Self.gateway("b"))
    #expect(snapshot.gateways.map(\.settings) == [[]])
    #expect(findings.contains { $0.code == Finding.Code.notEnforced && $0.reason.contains("Gateway default/b, too") })
  }

  @Test func `parameters give the Gateway's Pods labels and an account`() throws {
    let text =
      Self.gateway("a", Self.reference) + Self.pod("metadata: {labels: {tier: edge}}, spec: {serviceAccountName: door}")
    #expect(try Self.compile(text).snapshot.gateways.first?.podLabels.first?["tier"] == "edge")
    let objects = Fixture.changeSet(text).objects
    let definition = GatewayDefinition(
      for: ObjectKey(kind: .kubernetesGateway, namespace: "default", name: "a"), among: objects)
    #expect(definition?.serviceAccount == "door")
    #expect(definition?.labels == ["tier": "edge"])
  }

  @Test func `the service of a Gateway's own gateway follows its annotations and parameters`() throws {
    let own = GatewayDefinition(name: "a-istio", namespace: "default", labels: [GatewayLabels.gatewayName: "a"])
    var compiler = SnapshotCompiler(settings: try Fixture.settings())
    compiler.replace(workloads: [try Fixture.workload("a-istio", labels: own.publishedLabels, isGateway: true)])
    func entry(_ text: String) throws -> ServiceCatalog.Entry {
      compiler.replace(objects: Fixture.stored(text))
      _ = compiler.compile(revision: 1, registryVersion: 1)
      return try #require(compiler.pool.catalog.entries.first { $0.service.name == "a-istio" })
    }
    #expect(try entry(Self.gateway()).exportTo == ["*"])
    #expect(try entry(Self.gateway("a", "annotations: {networking.istio.io/exportTo: .}")).exportTo == ["default"])
    let patched = try entry(
      Self.gateway("a", Self.reference)
        + Self.map("service", "spec: {sessionAffinity: ClientIP, trafficDistribution: PreferClose}"))
    #expect(patched.exportTo == ["*"] && patched.isSticky && patched.distribution == .close)
  }

  private static let named: [(String, Finding.Severity, String)] = [
    (gateway("a", "annotations: {service.beta.kubernetes.io/azure-pip-name: a}"), .info, "azure-pip-name"),
    (gateway("a", "annotations: {sidecar.istio.io/logLevel: debug}"), .warning, "not enforced"),
    (gateway(own: "proxy.istio.io/config: 'gatewayTopology: {numTrustedProxies: x}'"), .warning, "left out"),
    (gateway(own: "proxy.istio.io/config: 'tracing: {sampling: 1}'"), .warning, "not enforced"),
    (gateway("a", reference) + map("horizontalPodAutoscaler", "spec: {minReplicas: 2}"), .info, "horizontalPodAutoscaler"),
    (gateway("a", reference) + map("service", "spec: {externalTrafficPolicy: Local}"), .info, "externalTrafficPolicy"),
    (gateway("a", reference) + map("service", "spec: {ports: [{port: 80, targetPort: 81}]}"), .warning, "--port"),
    (gateway("a", reference) + map("service", "spec: [a"), .warning, "not enforced"),
    (gateway("a", reference) + map("daemonSet", "{}"), .warning, "Istio knows only"),
    (gateway("a", reference) + pod("spec: {containers: [{name: login}]}"), .warning, "no container is run"),
    (gateway("a", reference) + pod("spec: {containers: [{name: istio-proxy, env: [{name: A}]}]}"), .warning, "not enforced"),
    (
      gateway("a", reference) + pod("spec: {containers: [{name: istio-proxy, volumeMounts: [{mountPath: /a}]}]}"), .warning,
      "no volume"
    ),
    (map("service", "spec: {loadBalancerSourceRanges: [10.0.0.0/8]}"), .error, "restricts access"),
    (map("notes: a, service", "spec: {loadBalancerSourceRanges: [10.0.0.0/8]}"), .error, "restricts access"),
  ]

  @Test(arguments: [
    (gateway(own: hops), true), (gateway(own: "proxy.istio.io/config: 'proxyMetadata: {A: b}'"), false),
    (gateway("a", reference) + map("service", "spec: {type: LoadBalancer}"), true),
    (gateway("a", reference) + map("service", "spec: {type: ClusterIP}"), false),
    (gateway("a", reference) + pod("spec: {containers: [{name: istio-proxy, volumeMounts: [{mountPath: /a}]}]}"), false),
  ])
  func `a Gateway is partly in force where Istio's proxy would act otherwise`(text: String, isWhole: Bool) {
    let verdict = MigrationVerdict([ConfigSource(name: "a.yaml", text: text)])
    #expect(verdict.objects.map(\.outcome) == [isWhole ? .inForce : .partly])
  }

  @Test(arguments: named) func `each part without an effect is named`(text: String, severity: Finding.Severity, words: String) {
    let findings = Plan(applying: Fixture.changeSet(text), to: [], settings: ReferenceRules.Settings()).findings
    #expect(findings.map(\.severity) == [severity], "\(findings)")
    #expect(findings.first?.reason.contains(words) == true, "\(findings)")
  }
}
