import Testing

@testable import MeshObjects

/// No label or annotation of Istio is accepted in silence, and only one that changes calls is a warning.
@Suite struct UnreadKeyTests {
  private static let kinds: [String: (version: String, spec: String)] = [
    "Namespace": ("v1", "{}"), "Service": ("v1", "{ports: [{port: 80}]}"), "ConfigMap": ("v1", "{}"),
    "ServiceEntry": ("networking.istio.io/v1", "{hosts: [a.test], ports: [{number: 80, name: http, protocol: HTTP}]}"),
    "WorkloadEntry": ("networking.istio.io/v1", "{address: 192.0.2.1}"),
    "DestinationRule": ("networking.istio.io/v1", "{host: a}"), "AuthorizationPolicy": ("security.istio.io/v1", "{}"),
    "Gateway": ("gateway.networking.k8s.io/v1", "{gatewayClassName: istio, listeners: [{name: l, port: 80, protocol: HTTP}]}"),
    "BackendTLSPolicy": (
      "gateway.networking.k8s.io/v1",
      "{targetRefs: [{group: '', kind: Service, name: a}], validation: {hostname: a.test, wellKnownCACertificates: System}}"
    ),
  ]

  private static func object(_ kind: String, _ metadata: String, name: String = "a") throws -> String {
    let (version, spec) = try #require(kinds[kind])
    return "---\n{apiVersion: \(version), kind: \(kind), metadata: {name: \(name), \(metadata)}, spec: \(spec)}\n"
  }

  private static let cases: [(String, String, Finding.Severity?)] = [
    ("Namespace", "annotations: {networking.istio.io/traffic-distribution: PreferSameZone}", .warning),
    ("Namespace", "annotations: {networking.istio.io/traffic-distribution: Any}", .info),
    ("Service", "annotations: {networking.istio.io/traffic-distribution: PreferSameZone}", nil),
    ("BackendTLSPolicy", "annotations: {istio.io/ignore-policy-attachment: 'true'}", .warning),
    ("BackendTLSPolicy", "annotations: {istio.io/ignore-policy-attachment: 'false'}", .info),
    ("Service", "labels: {istio.io/persistent-session: cookie}", .warning),
    ("Service", "labels: {istio.io/persistent-session-header: x-session}", .warning),
    ("ServiceEntry", "annotations: {istio.io/connect-strategy: RACE_FIRST_TCP_CONNECT}", .warning),
    ("WorkloadEntry", "labels: {security.istio.io/tlsMode: istio}", .warning),
    ("ConfigMap", "labels: {gateway.istio.io/defaults-for-class: istio}", .warning),
    ("Service", "labels: {istio.io/rev: default, operator.istio.io/component: Pilot, app: a}", .info),
    ("Namespace", "labels: {istio.io/dataplane-mode: ambient}", .info),
    ("Service", "annotations: {istio.io/of-a-later-version: x}", .info),
    ("Service", "labels: {networking.istio.io/exportTo: a}", .info),
    ("DestinationRule", "annotations: {networking.istio.io/exportTo: .}", .info),
    ("Service", "annotations: {networking.istio.io/exportTo: ., notistio.io/a: b}", nil),
    ("Namespace", "labels: {istio.io/use-waypoint: w}", nil),
    ("AuthorizationPolicy", "annotations: {istio.io/dry-run: 'true', galley.istio.io/analyze-suppress: '*'}", nil),
    ("Gateway", "annotations: {gateway.istio.io/name-override: b, proxy.istio.io/config: '{}'}", nil),
  ]

  @Test(arguments: cases) func `a key is read or reported`(kind: String, metadata: String, level: Finding.Severity?) throws {
    let findings = Fixture.changeSet(try Self.object(kind, metadata)).findings
    #expect(findings.map(\.severity) == [level].compactMap(\.self), "\(findings)")
    #expect(findings.allSatisfy { $0.code == Finding.Code.notEnforced && $0.listsUnreadKeys == (level == .info) })
  }

  @Test func `the labels of a large chart do not crowd out a warning`() throws {
    let chart = try (0...ConfigLimits.remarksMax).map {
      try Self.object("Namespace", "labels: {istio.io/rev: a}", name: "n\($0)")
    }
    let last = try Self.object("Service", "labels: {istio.io/persistent-session: cookie}")
    #expect(Fixture.changeSet(chart.joined() + last).findings.last?.severity == .warning)
  }
}
