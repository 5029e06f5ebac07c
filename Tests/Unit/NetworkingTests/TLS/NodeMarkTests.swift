import Primitives
import Testing

@testable import Networking

/// A certificate ends with the membership of the node that it was issued to, whoever has signed it.
@Suite struct NodeMarkTests {
  private let (issuer, host): (TestAuthority, TestAuthority)
  private let chain: [Certificate]

  init() throws {
    (issuer, host) = (try TestAuthority("n1"), try TestAuthority("n3"))
    let mark = NodeMark(authority: try host.signer.certificate.publicKey, since: 7)
    let leaf = try issuer.signer.issue(
      to: PrivateKey.generate().publicKey, identity: SPIFFEID(parsing: "spiffe://cluster.local/ns/shop/sa/api"),
      now: TestAuthority.now, lifetime: TestAuthority.day, mark: mark)
    #expect(NodeMark(of: leaf) == mark && NodeMark(of: issuer.signer.certificate) == nil)
    chain = [try Certificate(der: leaf.der)]
  }

  private func verdict(knowing nodes: [TestAuthority], version: UInt64) throws -> Result<SPIFFEID, CertificateError> {
    let known = KnownNodes(authorities: nodes.map(\.signer.certificate), version: version)
    let bundle = try TrustBundle(
      trustDomain: "cluster.local", authorities: [issuer.signer.certificate], version: version, nodes: known)
    return Result { () throws(CertificateError) in try bundle.verify(chain: chain, at: TestAuthority.now, as: .client) }
  }

  @Test func `a forgotten node's certificate is refused though its authority is trusted`() throws {
    #expect(try verdict(knowing: [issuer, host], version: 7).get().serviceAccountName == "api")
    #expect(try verdict(knowing: [issuer], version: 9) == .failure(.forgottenNode))
  }

  @Test func `whoever has not heard of a node yet does not take it for a forgotten one`() throws {
    #expect(try verdict(knowing: [issuer], version: 6).get().serviceAccountName == "api")
  }

  @Test func `a renewed authority is the same node`() throws {
    let renewed = try #require(try host.signer.renewed(now: TestAuthority.now, lifetime: TestAuthority.day)).certificate
    #expect(KnownNodes(authorities: [renewed], version: 9).admit(chain[0]))
  }

  @Test func `a certificate without a mark depends on its authority alone`() throws {
    let identity = try issuer.identity("spiffe://cluster.local/ns/shop/sa/api")
    #expect(KnownNodes(authorities: [], version: 9).admit(try #require(identity.chain.first)))
  }
}

extension SPIFFEID {
  fileprivate var serviceAccountName: String? { workload?.serviceAccount }
}
