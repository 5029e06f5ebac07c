import Membership
import Networking
import Primitives
import Testing

@testable import Cluster
@testable import Consensus

/// Verified chains outlive a join, and no removal.
struct EntryVerifierTests {
  private static let now: Int64 = 1_800_000_000
  private let issuer: CertificateSigner
  private let owner: CertificateSigner
  private let key = PrivateKey.generate()
  private let (n1, n2): (NodeName, NodeName)
  private var state = ControlState()

  init() throws {
    (n1, n2) = (try NodeName("n1"), try NodeName("n2"))
    issuer = try .selfSigned(trustDomain: "cluster.local", node: n1, now: Self.now, lifetime: 86_400)
    owner = try .selfSigned(trustDomain: "cluster.local", node: n2, now: Self.now, lifetime: 86_400)
    _ = state.addAnchor(n1, issuer.certificate.der, at: LogIndex(1))
  }

  private var bundle: TrustBundle {
    get throws { try state.trustBundle(of: n1, own: issuer.certificate, trustDomain: "cluster.local", operatorRoots: []) }
  }

  @Test(arguments: [true, false]) mutating func `a forgotten node's entries are refused`(wasJoinSeen: Bool) throws {
    let leaf = try issuer.issue(
      to: key.publicKey, identity: .node(trustDomain: "cluster.local", name: n2), now: Self.now, lifetime: 3_600,
      mark: NodeMark(authority: owner.certificate.publicKey, since: 2))
    let entry = SignedEntry(payload: [1], signature: key.sign([1]))
    let verifier = EntryVerifier(trust: try bundle) { Self.now }
    #expect(verifier.verify(entry, n2, [leaf.der]) && !verifier.verify(entry, n1, [leaf.der]))
    _ = state.addAnchor(n2, owner.certificate.der, at: LogIndex(2))
    if wasJoinSeen { verifier.update(try bundle) }
    // A remembered chain is known by its leaf: the rest is not read again.
    #expect(verifier.verify(entry, n2, [leaf.der, [0]]))
    _ = state.forget(n2, at: LogIndex(3))
    verifier.update(try bundle)
    #expect(!verifier.verify(entry, n2, [leaf.der]))
  }
}
