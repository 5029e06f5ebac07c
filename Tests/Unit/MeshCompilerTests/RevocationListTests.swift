import Primitives
import Testing

@testable import MeshCompiler
@testable import MeshObjects

/// Revocation lists travel in the text of the CAs, whichever key holds them.
@Suite struct RevocationListTests {
  private static let authority: String = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n"
  private static let list: String = "-----BEGIN X509 CRL-----\nBBBB\n-----END X509 CRL-----\n"

  private func secret(_ name: String, _ values: [String: String]) -> String {
    let data: [String] = values.map { "\($0.key): '\(Base64.encode(Array($0.value.utf8)))'" }
    return "{apiVersion: v1, kind: Secret, metadata: {name: \(name), namespace: istio-system}, "
      + "data: {\(data.joined(separator: ", "))}}\n---\n"
  }

  private func authorities(_ secrets: String) -> [UInt8] {
    let objects: [StoredObject] = Fixture.changeSet(secrets).objects.map { StoredObject($0, created: 1) }
    return CredentialIndex(SecretTable(objects), namespace: "istio-system").credential(named: "edge").authorities ?? []
  }

  @Test func `a list counts under either key, behind the CA, and in either Secret of a credential`() {
    let own: [String: String] = ["tls.crt": "a", "tls.key": "b"]
    func edge(_ more: [String: String]) -> String { secret("edge", own.merging(more) { $1 }) }
    let (authority, list): (String, String) = (Self.authority, Self.list)
    let forms: [String] = [
      edge(["ca.crt": authority, "ca.crl": list]), edge(["cacert": authority, "crl": list]), edge(["ca.crt": authority + list]),
      edge([:]) + secret("edge-cacert", ["cacert": authority, "crl": list]),
      edge(["ca.crl": list]) + secret("edge-cacert", ["ca.crt": authority]),
      edge(["ca.crt": authority]) + secret("edge-cacert", ["ca.crl": list]),
    ]
    for form in forms { #expect(authorities(form) == Array((authority + list).utf8), "\(form)") }
    #expect(authorities(edge(["ca.crt": authority, "ca.crl": "\n"])) == Array(authority.utf8))
    let unreadable = PEMText(authorities(edge(["ca.crt": authority, "ca.crl": "no PEM"])))
    #expect(unreadable.problem(wanting: .revocationList) == .damaged(.revocationList, number: 1))
    #expect(ConfigMap(data: ["ca.crt": authority, "ca.crl": list]).authorities == Array((authority + list).utf8))
  }

  @Test func `a list for the certificates of workloads is refused`() {
    #expect(Fixture.changeSet(secret("cacerts", ["ca-crl.pem": Self.list])).findings.contains { $0.sparesStored })
    #expect(Fixture.changeSet(secret("other", ["ca-crl.pem": Self.list])).findings.isEmpty)
  }
}
