import SnapshotModel
import Testing

@testable import MeshObjects

/// What `apply`, `delete` and `analyze` say of a gateway's objects, and what they leave unsaid.
@Suite struct GatewayWarningTests {
  private static let map = "{apiVersion: v1, kind: ConfigMap, metadata: {name: shape}, data: {service: '{}'}}\n---\n"
  private static let reference = "group: '', kind: ConfigMap, name: shape"

  private static func gateway(_ infrastructure: String, own: String = "") -> String {
    "{apiVersion: gateway.networking.k8s.io/v1, kind: Gateway, metadata: {name: g, annotations: {\(own)}}, spec: {gatewayClassName: istio, "
      + "infrastructure: {\(infrastructure)}, listeners: [{name: h, port: 80, protocol: HTTP}]}}\n---\n"
  }

  private func applied(_ text: String, over state: String = "", sites: [GatewaySite] = []) -> [Finding] {
    var settings = ReferenceRules.Settings()
    settings.gatewaySites = sites
    return Plan(applying: Fixture.changeSet(text), to: Fixture.stored(state), settings: settings).findings.filter {
      $0.severity > .info
    }
  }

  private func analyzed(_ text: String) -> [Finding] {
    var input = AnalysisInput()
    input.add(ConfigSource(name: "a.yaml", text: text), namespace: "default")
    return Analyzer.all.filter {
      $0.scope == .configuration || ["routes.Destinations", "gateway.Parameters"].contains($0.name)
    }.flatMap {
      $0.findings(in: input)
    }.filter { $0.code == "IST0101" }
  }

  @Test(arguments: [
    ("outbound_.80_._.e2e.foobar.mesh", "g", true), ("outbound_.80_.v1_.e2e.foobar.mesh", "g", true),
    ("outbound_.80_._.e2e.foobar.mesh", "mesh", false), ("outbound_.x_._.e2e.foobar.mesh", "g", false),
  ])
  func `a gateway routes by the server names of sidecars`(host: String, gateway: String, isValid: Bool) {
    let spec =
      "gateways: [\(gateway)]\nhosts: [\(host)]\ntls: [{match: [{sniHosts: [\(host)]}], route: [{destination: {host: a}}]}]"
    #expect(applied(Fixture.object("VirtualService", "v", spec: spec)).contains { $0.severity == .error } != isValid)
  }

  @Test(arguments: [
    gateway("parametersRef: {\(reference)}"),
    "{apiVersion: gateway.networking.k8s.io/v1, kind: GatewayClass, metadata: {name: own}, spec: "
      + "{controllerName: istio.io/gateway-controller, parametersRef: {\(reference), namespace: default}}}\n---\n",
  ])
  func `a missing ConfigMap of parameters is named once`(text: String) {
    func count(_ findings: [Finding]) -> Int { findings.count { $0.reason.contains("no ConfigMap default/shape") } }
    #expect(count(applied(text)) == 1 && count(analyzed(text)) == 1)
    #expect(count(applied(text, over: Self.map)) == 0 && count(analyzed(text + Self.map)) == 0)
    let key = ObjectKey(kind: .configMap, namespace: "default", name: "shape")
    #expect(count(Plan(deleting: [key], from: Fixture.stored(text + Self.map), settings: .init()).findings) == 1)
  }

  @Test(arguments: ["ClusterIP", "LoadBalancer"]) func `a Service without a public address is a dropped guard`(type: String) {
    let annotation = "networking.istio.io/service-type: \(type)"
    for text in [Self.gateway("", own: annotation), Self.gateway("annotations: {\(annotation)}")] {
      #expect(applied(text).map(\.code) == (type == "ClusterIP" ? ["MESH0011"] : []))
    }
  }

  @Test func `a private Gateway drops a guard only at a gateway that has its node's address`() {
    func codes(at definition: GatewayDefinition) -> [String] {
      let site = GatewaySite(
        name: definition.name, namespace: definition.namespace, labels: definition.publishedLabels, hosts: ["192.0.2.1"])
      return applied(Self.gateway("", own: "networking.istio.io/service-type: ClusterIP"), sites: [site]).map(\.code)
    }
    var dedicated = GatewayDefinition(name: "g-istio", namespace: "default", labels: [GatewayLabels.gatewayName: "g"])
    #expect(!codes(at: .nodeDefault).contains("MESH0011"))
    #expect(codes(at: dedicated) == ["MESH0011"])
    dedicated.addresses = ["192.0.2.7"]
    #expect(codes(at: dedicated) == [])
  }

  @Test(arguments: [("team: a", false), ("team: b", true), ("tier: edge", true)])
  func `labels that a gateway keeps from its Gateway are named with the command`(labels: String, isOutdated: Bool) {
    let own = GatewayDefinition(
      name: "g-istio", namespace: "default", labels: [GatewayLabels.gatewayName: "g", "team": "a", "rack": "1"],
      addresses: ["192.0.2.7"])
    var site = GatewaySite(name: own.name, namespace: own.namespace, labels: own.publishedLabels, hosts: ["192.0.2.1"])
    site.serviceAccount = own.serviceAccount
    let found = applied(Self.gateway("labels: {\(labels)}"), over: Self.gateway("labels: {team: a}"), sites: [site])
    let hint = "add it again on its node: mesh-node gateway add --for g -n default --label rack=1 --address 192.0.2.7"
    #expect(found.map(\.hint) == (isOutdated ? [hint] : []))
  }

  @Test(arguments: [("80||web", ""), ("80||nope", "no service"), ("81||web", "no port 81"), ("80|v1|web", "subset 'v1'")])
  func `the missing cluster of an inserted route is named`(cluster: String, words: String) {
    let service = Fixture.object("Service", "web", spec: "ports: [{name: http, port: 80}]")
    let value = "{match: {prefix: /}, route: {cluster: 'outbound|\(cluster).default.svc.cluster.local'}}"
    let filter = Fixture.object(
      "EnvoyFilter", "f",
      spec:
        "configPatches: [{applyTo: HTTP_ROUTE, match: {context: GATEWAY}, patch: {operation: INSERT_FIRST, value: \(value)}}]"
    ).replacing("istio.io/v1\n", with: "istio.io/v1alpha3\n")
    for found in [applied(filter, over: service).filter { $0.code == "IST0101" }, analyzed(filter + service)] {
      #expect(found.map { $0.reason.contains(words) } == (words.isEmpty ? [] : [true]))
    }
  }

  @Test func `an IstioOperator alone gives the commands for its gateways`() {
    let text =
      "{apiVersion: install.istio.io/v1alpha1, kind: IstioOperator, "
      + "spec: {components: {ingressGateways: [{name: inner, label: {app: inner, istio: inner}}]}}}"
    let steps = MigrationVerdict([ConfigSource(name: "a.yaml", text: text)]).steps
    #expect(steps.map(\.command) == ["mesh-node gateway add inner -n istio-system"])
  }

  @Test(arguments: ["", ", caCertificates: /etc/ca.pem"])
  func `a Sidecar's ingress without a mode is warned only of its unused CA`(more: String) {
    let spec =
      "workloadSelector: {labels: {app: a}}\ningress: [{port: {number: 9443, name: https, protocol: HTTPS}, "
      + "defaultEndpoint: '127.0.0.1:80', tls: {serverCertificate: /etc/c.pem, privateKey: /etc/k.pem\(more)}}]"
    let found = applied(Fixture.object("Sidecar", "s", spec: spec)).filter { $0.path.description == "spec.ingress[0].tls" }
    #expect(found.map(\.hint) == (more.isEmpty ? [] : ["write mode: MUTUAL"]))
  }
}
