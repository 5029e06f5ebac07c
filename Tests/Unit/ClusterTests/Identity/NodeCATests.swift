import FoundationEssentials
import Networking
import Primitives
import Testing

@testable import Cluster

/// A node's authority outlives its certificates.
struct NodeCATests {
  private let start: Int64 = 1_700_000_000

  private func authority(_ directory: StorageTests.Directory, at now: Int64, seconds: Int = 100) throws -> NodeCA {
    try NodeCA(
      directory: directory.path, trustDomain: "cluster.local", node: try NodeName("n1"), now: now, lifetime: .seconds(seconds))
  }

  private func leaf(_ authority: NodeCA, at now: Int64) throws -> [Certificate] {
    let id = try SPIFFEID.node(trustDomain: "cluster.local", name: try NodeName("n1"))
    let request = try CertificateSigningRequest.make(key: .generate(), identity: id)
    return try authority.issue(for: request, identity: id, now: now, lifetime: .seconds(1_000))
  }

  private func verify(_ chain: [Certificate], _ authorities: [Certificate], at now: Int64) throws {
    let bundle = try TrustBundle(trustDomain: "cluster.local", authorities: authorities, version: 1)
    _ = try bundle.verify(chain: chain, at: now, as: .server)
  }

  @Test
  func `it is renewed at half life, used once the cluster trusts it, and what either certificate signed is good under both`()
    throws
  {
    let directory = try StorageTests.Directory()
    let authority = try authority(directory, at: start)
    let first = authority.certificate
    guard case .notDue = try authority.renewal(at: start + 49) else {
      Issue.record("it is renewed too early")
      return
    }
    guard case .due(let renewed) = try authority.renewal(at: start + 51) else {
      Issue.record("it is not renewed")
      return
    }
    #expect(renewed.notAfter == start + 151 && renewed.notBefore == first.notBefore)
    #expect(try !authority.use(trusted: [first]) && authority.certificate == first)
    let old = try leaf(authority, at: start + 51)
    #expect(try authority.use(trusted: [first, renewed]) && authority.certificate == renewed)
    let new = try leaf(authority, at: start + 52)
    for chain in [old, new] {
      for trusted in [[first], [renewed], [first, renewed], [renewed, first]] { try verify(chain, trusted, at: start + 60) }
    }
    // The first one has ended.
    for trusted in [[renewed], [first, renewed], [renewed, first]] { try verify(new, trusted, at: start + 120) }
    #expect(throws: CertificateError.self) { try verify(new, [first], at: start + 120) }
    #expect(try self.authority(directory, at: start + 60).certificate == renewed, "it is kept")
  }

  @Test func `one that ended while its node was away is renewed at the start, with its key`() throws {
    let directory = try StorageTests.Directory()
    let first = try authority(directory, at: start).certificate
    let later = try authority(directory, at: start + 1_000)
    #expect(later.certificate.notAfter == start + 1_100 && later.certificate.isRenewal(of: first))
    try verify(try leaf(later, at: start + 1_000), [later.certificate], at: start + 1_001)
  }

  @Test func `an operator's authority is renewed by the operator alone`() throws {
    let directory = try StorageTests.Directory()
    let node = try NodeName("n1")
    let root = try CertificateSigner.selfSigned(trustDomain: "cluster.local", node: node, now: start, lifetime: 10_000)
    let key = PrivateKey.generate()
    // A root that may sign authorities is made elsewhere; only the names matter here.
    let signed = try root.issueAuthority(
      to: key.publicKey, trustDomain: "cluster.local", node: node, now: start, lifetime: 100)
    try key.store(at: "\(directory.path)/ca-key.pem")
    try replaceFile(
      "\(directory.path)/ca-cert.pem", with: signed.pem + root.certificate.pem, mode: 0o644)
    let authority = try authority(directory, at: start)
    guard case .notDue = try authority.renewal(at: start + 53), case .operatorsTask = try authority.renewal(at: start + 90)
    else {
      Issue.record("the operator is told too early, or not at all")
      return
    }
    #expect(authority.certificate == signed)
  }
}
