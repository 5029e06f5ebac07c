import Networking
import Primitives
import Sites
import SnapshotModel
import Testing

@testable import Border

@Suite struct PairingTests {
  private let key = secureRandom(count: 32)
  private let secret = secureRandom(count: 32)
  private let other = secureRandom(count: 32)
  private let session = PairProof(binding: [1])

  private func hello(_ domain: String = "west.example", key: [UInt8], secret: [UInt8]? = nil) throws -> BorderHello {
    var hello = BorderHello(site: try DNSLabel("west"), trustDomain: domain, link: 7, lane: .news)
    session.sign(&hello, key: key, secret: secret)
    return hello
  }

  private func verdict(_ hello: BorderHello, hasJoined: Bool, at now: UInt64 = 0, on binding: [UInt8] = [1])
    -> PairProof.Verdict
  {
    var record = SiteRecord(name: hello.site, relation: .peer, trustDomain: hasJoined ? "west.example" : nil)
    record.expiresAt = 1000
    let peer = BorderPlan.Peer(record, key: hasJoined ? key : nil, secret: hasJoined ? nil : secret)
    return PairProof(binding: binding).judge(hello, of: peer, takenDomains: ["east.example"], atMilliseconds: now)
  }

  @Test func `a token brings one key, in time and on its own session`() throws {
    let joining = try hello(key: key, secret: secret)
    #expect(verdict(joining, hasJoined: false) == .enrol(.init(secret: secret, trustDomain: "west.example", key: key)))
    #expect(verdict(joining, hasJoined: false, at: 1000) == .refused(.expired))
    #expect(verdict(joining, hasJoined: false, on: [2]) == .refused(.unknownSite))
    #expect(verdict(try hello(key: key, secret: other), hasJoined: false) == .refused(.unknownSite))
    #expect(verdict(try hello(key: other, secret: secret), hasJoined: true) == .refused(.unknownSite))
  }

  @Test(arguments: ["east.example", "cluster.local", "anna.guest.east.example"])
  func `a site cannot take a domain that means somebody else`(domain: String) throws {
    #expect(verdict(try hello(domain, key: key, secret: secret), hasJoined: false) == .refused(.domainTaken))
    #expect(verdict(try hello(domain, key: key), hasJoined: true) == .refused(.unknownSite))
  }

  @Test func `a proof holds for one side of one session`() throws {
    let sent = try hello(key: key)
    #expect(verdict(sent, hasJoined: true, on: [2]) == .refused(.unknownSite))
    guard case .accepted(let proof) = verdict(sent, hasJoined: true) else { throw BorderRefusal.unknownSite }
    #expect(session.isOfListener(proof, to: sent, key: key) && !session.isOfListener(sent.proof, to: sent, key: key))
  }

  @Test func `a site's CAs and nodes count for its own domain alone`() throws {
    let signers = try ["east", "west", "gone"].map {
      try CertificateSigner.selfSigned(trustDomain: $0, node: NodeName("n1"), now: 1000, lifetime: 1000)
    }
    func bundle(_ domain: String, _ signer: CertificateSigner) throws -> TrustBundle {
      try TrustBundle(
        trustDomain: domain, authorities: [signer.certificate], version: 9,
        nodes: KnownNodes(authorities: [signer.certificate], version: 9))
    }
    let own = try bundle("east", signers[0])
    let joined = own.adding(foreign: ["west": try bundle("west", signers[1])])
    func accepts(_ domain: String, by signer: Int, onNodeOf node: Int) throws -> Bool {
      let leaf = try signers[signer].issue(
        to: PrivateKey.generate().publicKey, identity: .workload(trustDomain: domain, namespace: "shop", serviceAccount: "web"),
        now: 1000,
        lifetime: 100, mark: NodeMark(authority: signers[node].key.publicKey, since: 1))
      return (try? joined.verify(chain: [leaf], at: 1001, as: .client)) != nil
    }
    #expect(try [accepts("east", by: 0, onNodeOf: 0), accepts("west", by: 1, onNodeOf: 1)] == [true, true])
    #expect(
      try [accepts("east", by: 1, onNodeOf: 0), accepts("west", by: 0, onNodeOf: 1), accepts("west", by: 1, onNodeOf: 2)] == [
        false, false, false,
      ])
    #expect(joined.extends(own) && !own.extends(joined))
  }
}
