import Testing

@testable import MeshObjects

/// Configuration that has another effect here than with Istio's proxies is named, whichever half of it is applied last.
@Suite struct SidecarAssumptionTests {
  private static let codes = [Finding.Code.differentProxy, Finding.Code.uninjectedNamespace]

  private static func object(_ version: String, _ kind: String, _ metadata: String, _ spec: String = "{}") -> String {
    "---\n{apiVersion: \(version), kind: \(kind), metadata: {\(metadata)}, spec: \(spec)}\n"
  }
  private static func namespace(injection: String) -> String {
    object("v1", "Namespace", "name: shop, labels: {istio-injection: \(injection)}")
  }
  private static func policy(in namespace: String, _ spec: String = "{}") -> String {
    object("security.istio.io/v1", "AuthorizationPolicy", "name: p, namespace: \(namespace)", spec)
  }
  private static func admitting(_ account: String) -> String {
    policy(in: "default", "{rules: [{from: [{source: {principals: [cluster.local/ns/default/sa/\(account)]}}]}]}")
  }
  private static let waypoint = object(
    "gateway.networking.k8s.io/v1", "Gateway", "name: way",
    "{gatewayClassName: istio-waypoint, listeners: [{name: mesh, port: 15008, protocol: HBONE}]}")
  private static let entry = object(
    "networking.istio.io/v1", "ServiceEntry", "name: e",
    "{hosts: [api.partner.test], location: MESH_INTERNAL, resolution: DNS, ports: [{number: 80, name: http, protocol: HTTP}]}")
  private static func rule(_ host: String, _ mode: String) -> String {
    object("networking.istio.io/v1", "DestinationRule", "name: r", "{host: '\(host)', trafficPolicy: {tls: {mode: \(mode)}}}")
  }

  @Test(arguments: [
    (namespace(injection: "disabled"), policy(in: "istio-system"), 1),
    (namespace(injection: "disabled"), policy(in: "shop"), 1),
    (namespace(injection: "disabled"), policy(in: "other"), 0), (namespace(injection: "enabled"), policy(in: "shop"), 0),
    (waypoint, admitting("way"), 1), (waypoint, admitting("client"), 0),
    (entry, rule("api.partner.test", "ISTIO_MUTUAL"), 1), (entry, rule("*.test", "ISTIO_MUTUAL"), 1),
    (entry, rule("api.partner.test", "SIMPLE"), 0),
  ])
  func `apply warns of the second half`(one: String, other: String, warnings: Int) {
    for (text, state) in [(one, other), (other, one)] {
      let plan = Plan(applying: Fixture.changeSet(text), to: Fixture.stored(state), settings: ReferenceRules.Settings())
      #expect(plan.findings.count { Self.codes.contains($0.code) && $0.severity == .warning } == warnings)
    }
  }

  @Test func `ISTIO_MUTUAL towards a server outside the mesh is named, and in force as with Istio`() {
    let text = Self.entry.replacing("INTERNAL", with: "EXTERNAL") + Self.rule("api.partner.test", "ISTIO_MUTUAL")
    let verdict = MigrationVerdict([ConfigSource(name: "a.yaml", text: text)])
    #expect(verdict.isWhole && verdict.warnings == 2)
  }
}
