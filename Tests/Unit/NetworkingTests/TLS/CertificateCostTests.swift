import Primitives
import Testing

@testable import Networking

/// The short cuts round OpenSSL's decoders and encoders give its results.
@Suite struct CertificateCostTests {
  private func authority() throws -> Certificate {
    try CertificateSigner.selfSigned(trustDomain: "cluster.local", node: NodeName("n1"), now: 1_700_000_000, lifetime: 60)
      .certificate
  }

  @Test func `a P-256 key has the bytes that OpenSSL writes`() throws {
    let keys = [
      PrivateKey.generate().publicKey, PrivateKey(seed: [1]).publicKey, try Certificate(der: authority().der).publicKey,
    ]
    for key in keys { #expect(P256Encoding.der(of: key.handle) == PublicKey.encoded(key.handle)) }
  }

  @Test func `a compressed point keeps its form`() throws {
    let whole = PrivateKey.generate().publicKey.der
    let compressed = [0x30, 0x39] + whole[2..<23] + [0x03, 0x22, 0x00, 0x02 | (whole[90] & 1)] + whole[27..<59]
    #expect(try PublicKey(der: compressed).der == compressed)
  }

  @Test func `a certificate is parsed once, and forgotten after many others`() throws {
    let (recent, certificate) = (RecentCertificates(), try authority())
    var parses = 0
    func read(_ number: Int) throws {
      _ = try recent.certificate(Array("\(number)".utf8)) {
        parses += 1
        return certificate
      }
    }
    for number in [0, 1, 0, 1] { try read(number) }
    #expect(parses == 2)
    for number in 2...TLSLimits.recentCertificatesMax { try read(number) }
    try read(0)
    #expect(parses == TLSLimits.recentCertificatesMax + 2)
  }

  @Test func `a request that is made says what its receiver reads`() throws {
    let identity = try SPIFFEID(parsing: "spiffe://cluster.local/ns/default/sa/web")
    let made = try CertificateSigningRequest.make(key: .generate(), identity: identity)
    let read = try CertificateSigningRequest(der: made.der)
    #expect(read.publicKey == made.publicKey && read.requestedIdentity == made.requestedIdentity)
  }
}
