import Testing

@testable import MeshObjects

/// Odd forms that clusters with Istio hold.
@Suite struct ToleratedFormTests {
  private static let route = "route: [{destination: {host: a}}]"
  private static let port = "ports: [{number: 80, name: a, protocol: HTTP, targetPort: 0}]"

  private static func patch(_ text: String) -> String { "configPatches: [{\(text)}]" }

  @Test(arguments: [
    ("VirtualService", "hosts: [a]\nhttp: [{match: [{port: 0}], \(route)}]\ntcp: [{match: [{port: 0}], \(route)}]", nil),
    ("ServiceEntry", "hosts: [a.test, b.test, a.test]\n\(port)", "stands twice"),
    ("DestinationRule", "host: a\ntrafficPolicy: {tls: {mode: ISTIO_MUTUAL, clientCertificate: /x}}", "are ignored"),
    ("DestinationRule", "host: a\ntrafficPolicy: {loadBalancer: {consistentHash: {useSourceIp: false}}}", "no hash key"),
    ("Sidecar", "egress: [{port: {number: 53, protocol: UDP}, hosts: ['*/*']}]", "bypasses"),
    ("Sidecar", "egress: [{bind: 0.0.0.0, hosts: ['*/*']}]", "with a port"),
    (
      "Gateway",
      "servers: [{port: {number: 443, name: a, protocol: HTTPS}, hosts: ['*'], "
        + "tls: {mode: SIMPLE, credentialName: c, serverCertificate: sds, privateKey: sds}}]", "deprecated"
    ),
    (
      "EnvoyFilter", patch("applyTo: CLUSTER, patch: {operation: MERGE, value: {lb_policy: RANDOM, connect_timout: 1s}}"),
      "did you mean 'connect"
    ),
    ("EnvoyFilter", patch("applyTo: BOOTSTRAP, match: {listener: {}}, patch: {operation: MERGE, value: {a: b}}"), "BOOTSTRAP"),
    (
      "EnvoyFilter", patch("applyTo: CLUSTER, patch: {operation: MERGE, filterClass: STATS, value: {lb_policy: RANDOM}}"),
      "only with HTTP_FILTER"
    ),
  ])
  func `it is accepted`(kind: String, spec: String, warning: String?) {
    let changeSet = Fixture.changeSet(Fixture.object(kind, "a", spec: spec).replacing("io/v1\n", with: "io/v1alpha3\n"))
    #expect(!changeSet.hasErrors && changeSet.objects.count == 1, "\(changeSet.findings)")
    if let warning { #expect(changeSet.findings.contains { $0.reason.contains(warning) }, "\(changeSet.findings)") }
  }

  @Test(arguments: [("sidecarToTelemetrySessionAffinity: true", false), ("outboundTraficPolicy: {}", true)])
  func `an unknown field of the mesh is refused only as a slip`(field: String, isRefused: Bool) {
    let text = "{apiVersion: v1, kind: ConfigMap, metadata: {name: istio, namespace: istio-system}, data: {mesh: '\(field)'}}"
    let changeSet = Fixture.changeSet(text)
    #expect(changeSet.hasErrors == isRefused && changeSet.findings.contains { $0.reason.contains("unknown field") })
  }

  @Test func `a Secret's key without a value is empty`() {
    let changeSet = Fixture.changeSet("{apiVersion: v1, kind: Secret, metadata: {name: a}, data: {a: null}}")
    #expect(!changeSet.hasErrors && changeSet.objects.count == 1, "\(changeSet.findings)")
  }
}
