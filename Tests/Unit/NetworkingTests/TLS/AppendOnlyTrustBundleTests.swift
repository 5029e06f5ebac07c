import Primitives
import Testing

@testable import Networking

/// A join adds an authority to contexts that go on; nothing else changes them.
@Suite struct AppendOnlyTrustBundleTests {
  private static let api = "spiffe://cluster.local/ns/shop/sa/api"
  private let (first, second): (TestAuthority, TestAuthority)

  init() throws { (first, second) = (try TestAuthority("n1"), try TestAuthority("n2")) }

  private func bundle(_ nodes: [TestAuthority], workers: [KnownNodes.Worker] = [], version: UInt64) throws -> TrustBundle {
    let authorities = nodes.map(\.signer.certificate)
    return try TrustBundle(
      trustDomain: "cluster.local", authorities: authorities, version: version,
      nodes: KnownNodes(authorities: authorities, workers: workers, version: version))
  }

  private func contexts(client: TLSIdentity, _ trust: AppendOnlyTrustBundle) throws -> (client: TLSContext, server: TLSContext)
  {
    var options = TLSOptions()
    options.resumesSessions = true
    return (
      try .client(identity: client, trust: .members(first.bundle), protocols: ["h2"], options: options),
      try .server(identity: first.identity(Self.api), trust: .members(trust), protocols: ["h2"], options: options)
    )
  }

  /// Whether the server has resumed a session; nil when it refuses.
  private func meet(_ contexts: (client: TLSContext, server: TLSContext)) throws -> Bool? {
    let pair = try TLSPair(client: contexts.client, server: contexts.server, serverName: "api")
    guard pair.handshake().server == .done else { return nil }
    #expect(pair.server.send("x") == .bytes(1) && pair.client.receive(1) == .bytes(1))
    pair.client.shutdown()
    pair.server.shutdown()
    return pair.server.isResumed
  }

  @Test func `a context accepts an authority that was added after it was made`() throws {
    let trust = AppendOnlyTrustBundle(try bundle([first], version: 1))
    let both = try contexts(client: second.identity(Self.api), trust)
    #expect(try meet(both) == nil)
    #expect(trust.grow(to: try bundle([second, first], version: 2)))
    #expect(try meet(both) == false)
    #expect(trust.grow(to: try bundle([second, first, TestAuthority("n3")], version: 3)))
    #expect(try meet(both) == true)
  }

  @Test func `a context accepts an alias that was added after it was made, and loses none`() throws {
    func bundle(aliases: Set<String>) throws -> TrustBundle {
      try TrustBundle(trustDomain: "cluster.local", aliases: aliases, authorities: [first.signer.certificate], version: 1)
    }
    let trust = AppendOnlyTrustBundle(try bundle(aliases: []))
    let both = try contexts(client: first.identity("spiffe://east.example/ns/shop/sa/web"), trust)
    #expect(try meet(both) == nil)
    #expect(trust.grow(to: try bundle(aliases: ["east.example"])))
    #expect(try meet(both) == false)
    #expect(!trust.grow(to: try bundle(aliases: [])))
  }

  @Test func `a bundle that has lost an authority, a worker node or a grant is not taken`() throws {
    let own = [try TestAuthority("w1").signer.certificate]
    func worker(_ grant: Set<String>) throws -> [KnownNodes.Worker] {
      [KnownNodes.Worker(name: try NodeName("w1"), authorities: own, grant: grant)]
    }
    let whole = try bundle([first, second], workers: worker(["shop", "bank"]), version: 5)
    let trust = AppendOnlyTrustBundle(whole)
    for less in [
      try bundle([first], workers: worker(["shop", "bank"]), version: 6),
      try bundle([first, second], version: 6),
      try bundle([first, second], workers: worker(["shop"]), version: 6),
      try bundle([first, second], workers: worker(["shop", "bank"]), version: 4),
      try TrustBundle(trustDomain: "cluster.local", authorities: whole.authorities, version: 6),
      try TrustBundle(trustDomain: "cluster.local", authorities: [first.signer.certificate], version: 6, nodes: whole.nodes),
    ] {
      #expect(!trust.grow(to: less))
      #expect(trust.bundle == whole)
    }
    let parsedAgain = try whole.authorities.map { try Certificate(der: $0.der) }
    #expect(
      trust.grow(to: try TrustBundle(trustDomain: "cluster.local", authorities: parsedAgain, version: 6, nodes: whole.nodes)))
  }

  @Test func `a node that came and went between two bundles resumes no session`() throws {
    let key = PrivateKey.generate()
    let leaf = try first.signer.issue(
      to: key.publicKey, identity: SPIFFEID(parsing: Self.api), now: TestAuthority.now, lifetime: TestAuthority.day,
      mark: NodeMark(authority: second.signer.certificate.publicKey, since: 7))
    let trust = AppendOnlyTrustBundle(try bundle([first], version: 6))
    let both = try contexts(client: TLSIdentity(chain: [leaf], key: key), trust)
    #expect(try meet(both) == false)
    #expect(try meet(both) == true)
    #expect(trust.grow(to: try bundle([first], version: 9)))
    #expect(try meet(both) == nil)
    #expect(try meet(both) == nil)
  }

  @Test func `a long bundle judges every chain as a short one does`() throws {
    let crowd = try (0...TLSLimits.wholeStoreCertificatesMax).map { try TestAuthority("other\($0)").signer.certificate }
    let namesake = try TestAuthority("n1")
    let renewed = try #require(try first.signer.renewed(now: TestAuthority.now, lifetime: 60 * TestAuthority.day)).certificate
    let key = PrivateKey.generate()
    let below = try first.crafted([("basicConstraints", "critical,CA:TRUE"), ("keyUsage", "critical,keyCertSign")]).chain
    let chains = [
      try first.identity(Self.api).chain, try second.identity(Self.api).chain, try namesake.identity(Self.api).chain,
      try first.identity(Self.api, now: TestAuthority.now - 3 * TestAuthority.day).chain, [first.signer.certificate], below,
      try second.identity(Self.api).chain + [second.signer.certificate],
      [try first.signer.issue(to: key.publicKey, identity: SPIFFEID(parsing: Self.api), now: TestAuthority.now, lifetime: 60)],
    ]
    var accepted = 0
    for own in [[first.signer.certificate], [namesake.signer.certificate, first.signer.certificate], [renewed]] {
      let short = try TrustBundle(trustDomain: "cluster.local", authorities: own, version: 1)
      let long = try TrustBundle(trustDomain: "cluster.local", authorities: crowd + own, version: 1)
      for chain in chains {
        let verdicts = [short, long].map { bundle in
          Result { () throws(CertificateError) in try bundle.verify(chain: chain, at: TestAuthority.now, as: .client) }
        }
        #expect(verdicts[0] == verdicts[1])
        if case .success = verdicts[1] { accepted += 1 }
      }
    }
    #expect(accepted == 7)
  }
}
