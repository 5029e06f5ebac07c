import Primitives
import Testing

@testable import MeshObjects

@Suite struct CertManagerTests {
  private static func object(_ kind: String, _ name: String, _ spec: String, version: String = "v1") -> String {
    "{apiVersion: cert-manager.io/\(version), kind: \(kind), metadata: {name: \(name)}, spec: \(spec)}"
  }
  private static func issuer(_ solvers: String) -> String {
    object("ClusterIssuer", "ca", "{acme: {server: 'https://ca.test/', privateKeySecretRef: {name: key}, solvers: \(solvers)}}")
  }
  private static func certificate(_ name: String, _ host: String) -> String {
    object("Certificate", name, "{secretName: tls, dnsNames: ['\(host)'], issuerRef: {kind: ClusterIssuer, name: ca}}")
  }
  private func read(_ documents: String...) -> ChangeSet {
    ChangeSet([ConfigSource(name: "test", text: documents.joined(separator: "\n---\n"))])
  }
  private func obstacles(_ set: ChangeSet, teams: Set<String> = []) -> [String?] {
    let plan = CertificatePlan(set.objects.enumerated().map { StoredObject($1, created: UInt64($0)) }, teams: teams)
    return plan.certificates.sorted { $0.key < $1.key }.map(\.value.obstacle)
  }

  @Test(arguments: [
    object("Issuer", "a", "{selfSigned: {}}"), object("Issuer", "a", "{ca: {secretName: root}}"),
    object("ClusterIssuer", "a", "{vault: {server: 'https://vault.test', path: pki}}"),
    object("Issuer", "a", "{acme: {http01: {}}}", version: "v1alpha2"), object("CertificateRequest", "a", "{request: x}"),
    issuer("[{dns01: {route53: {region: x}}}]"),
    object("Certificate", "a", "{secretName: s, isCA: true, commonName: Our Root, duration: 1h, issuerRef: {name: a}}"),
    object("Certificate", "a", "{secretName: s, dnsNames: [a.test], issuerRef: {name: a, kind: Cloud, group: cloud.test}}"),
  ])
  func `what only cert-manager can do is named, and refuses nothing`(document: String) {
    let set = read(document)
    #expect(!set.hasErrors && !set.findings.isEmpty, "\(set.findings)")
  }

  @Test func `a slip is refused`() {
    #expect(read(Self.object("Certificate", "a", "{secretName: s, dnsName: [a.test], issuerRef: {name: a}}")).hasErrors)
  }

  @Test func `the most specific solver that can prove a name is taken`() throws {
    let dns = "dns01: {webhook: {solverName: x}}"
    let set = read(
      Self.issuer(
        "[{http01: {}}, {selector: {dnsZones: [a.test]}, \(dns)}, {selector: {dnsZones: [b.a.test]}, http01: {}}, "
          + "{selector: {dnsNames: [c.b.a.test]}, \(dns)}]"))
    guard case .issuer(let issuer)? = set.objects.first?.spec else { throw CancellationError() }
    let names = ["xa.test", "a.test", "x.b.a.test", "c.b.a.test", "*.b.a.test", "*.other.test"]
    #expect(names.map { issuer.acme?.solver(for: $0, labels: [:]) } == [0, 1, 2, 3, 1, nil])
  }

  @Test func `a Secret has one Certificate, and a team no ClusterIssuer`() {
    let set = read(Self.issuer("[{http01: {}}]"), Self.certificate("a", "a.test"), Self.certificate("b", "b.test"))
    #expect(obstacles(set) == [nil, "the older Certificate default/a has the same secretName"])
    #expect(obstacles(set, teams: ["default"]).allSatisfy { $0?.contains("team") == true })
  }

  @Test(arguments: ["shop.test", "*.shop.test", "a-b.test", String(repeating: "a", count: 63) + ".test"])
  func `expose writes objects without findings`(host: String) throws {
    let exposure = Exposure(
      namespace: "shop", service: "web", port: 80, issuer: ObjectKey(kind: .clusterIssuer, namespace: "", name: "ca"))
    let issuer = Exposure.clusterIssuer(
      "ca", server: try HTTPURL(parsing: "https://ca.test/"), email: "a: #b", authorities: [1])
    let set = read(issuer, exposure.documents(for: host).joined(separator: "---\n"))
    #expect(set.objects.count == 5 && set.findings.isEmpty, "\(set.findings)")
    #expect(Exposure.name(of: host) != Exposure.name(of: "a.b.test"))
  }

  @Test func `a team's Gateway does not change how the names of others are proved`() throws {
    let gateways = [("istio-system", 8080), ("shop", 80)].map { namespace, port in
      """
      apiVersion: networking.istio.io/v1
      kind: Gateway
      metadata: {name: g, namespace: \(namespace)}
      spec: {selector: {a: b}, servers: [{port: {number: \(port), name: http, protocol: HTTP}, hosts: ['*']}]}
      """
    }
    let set = read(gateways[0], gateways[1], Self.certificate("a", "a.test"))
    let plan = CertificatePlan(set.objects.map { StoredObject($0, created: 0) }, teams: ["shop"])
    #expect(plan.ports(for: try #require(plan.certificates.values.first)).plain == [8080])
  }
}
