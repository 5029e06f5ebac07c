import JOSE
import Primitives
import SnapshotModel
import Testing

@testable import MeshActors
@testable import Networking

/// Whom workloads trust in each trust domain, as their mesh's configuration has it.
@Suite struct TrustedDomainsTests {
  private let node: TestSigner
  private let partner: TestSigner
  private let foreign: TestSigner

  init() throws { (node, partner, foreign) = (try TestSigner(), try TestSigner(), try TestSigner()) }

  private func trusted(_ written: SnapshotSettings.WorkloadTLS, after old: TrustedDomains? = nil) throws -> TrustedDomains {
    let url = try HTTPURL(parsing: "https://partner.example/")
    var bundles = SPIFFEBundleCache.Holdings()
    bundles.version = 1
    bundles.authorities = [url: [partner.certificate]]
    let key = try partner.certificate.publicKey.der
    let keys = try #require(JSONWebKeySet(of: [key]))
    bundles.tokenKeys[url] = try JSONValue(parsing: keys.bundle, limits: JSONWebKeySet.limits)["keys"]?.array
    let trust = try TrustBundle(trustDomain: "cluster.local", authorities: [node.certificate], version: 1)
    return TrustedDomains(
      trust.adding(written, bundles.authorities), signers: [node.certificate], written, bundles, after: old)
  }

  @Test func `each domain has its own authorities and keys`() throws {
    var written = SnapshotSettings.WorkloadTLS()
    written.aliases = ["old.local"]
    written.authorities = [
      TrustedAuthority(source: .bundle(try HTTPURL(parsing: "https://partner.example/")), trustDomains: ["partner"]),
      TrustedAuthority(source: .pem(String(decoding: foreign.certificate.pem, as: UTF8.self)), trustDomains: []),
    ]
    let trusted = try trusted(written)
    #expect(
      trusted.domains.mapValues(\.authorities) == [
        "cluster.local": [node.certificate, foreign.certificate], "old.local": [node.certificate, foreign.certificate],
        "partner": [partner.certificate],
      ])
    #expect(trusted.domains.filter { $0.value.tokenKeys != nil }.keys.sorted() == ["cluster.local", "partner"])
    let sources = ["cluster.local", "partner", "old.local"].map { TokenRule.KeySource.discovery(issuer: "spiffe://\($0)") }
    #expect(Set(trusted.keySets(for: sources).keys) == Set(sources.prefix(2)))
    #expect(trusted.keySets(for: []).isEmpty)
    // Requests know verified tokens by the set itself.
    let next = try self.trusted(SnapshotSettings.WorkloadTLS(), after: trusted)
    #expect(next.domains["cluster.local"]?.tokenKeys === trusted.domains["cluster.local"]?.tokenKeys)
    #expect(next.domains["partner"] == nil)
  }
}
