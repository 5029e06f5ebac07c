import Networking
import Primitives
import Testing

@testable import Cluster
@testable import Consensus

/// What a node believes of certificates that a worker node has signed, or was issued.
@Suite struct WorkerTrustTests {
  private static let now: Int64 = 1_800_000_000
  private static let day: Int64 = 86_400
  private let control: CertificateSigner
  private let worker: CertificateSigner
  private var state = ControlState()

  init() throws {
    (control, worker) = (try Self.authority("n1"), try Self.authority("w1"))
    _ = state.addAnchor(try NodeName("n1"), control.certificate.der, at: LogIndex(1))
    _ = state.addAnchor(try NodeName("w1"), worker.certificate.der, at: LogIndex(2))
    state.rights.workers[try NodeName("w1")] = try Self.grant("shop", "bank/teller")
  }

  private static func authority(_ node: String, key: PrivateKey = .generate()) throws -> CertificateSigner {
    try .selfSigned(trustDomain: "cluster.local", node: NodeName(node), key: key, now: now, lifetime: 30 * day)
  }

  private static func grant(_ entries: String...) throws -> WorkerGrant {
    WorkerGrant(
      try entries.map { entry in
        let parts = try entry.split(separator: "/").map { try DNSLabel(String($0)) }
        return WorkerGrant.Entry(namespace: parts[0], account: parts.dropFirst().first)
      })
  }

  private func bundle(of node: String = "n1") throws -> TrustBundle {
    let own = node == "w1" ? worker : control
    return try state.trustBundle(of: NodeName(node), own: own.certificate, trustDomain: "cluster.local", operatorRoots: [])
  }

  private func chain(_ path: String, by signer: CertificateSigner, mark: NodeMark? = nil) throws -> [Certificate] {
    let identity = try SPIFFEID(parsing: "spiffe://cluster.local/\(path)")
    let key = PrivateKey.generate().publicKey
    return [try signer.issue(to: key, identity: identity, now: Self.now, lifetime: Self.day, mark: mark)]
  }

  private func issuedToWorker(_ path: String) throws -> [Certificate] {
    try chain(path, by: control, mark: state.mark(of: NodeName("w1")))
  }

  @Test(arguments: ["n1", "w1"]) func `a worker node's CA is in no bundle`(node: String) throws {
    let bundle = try bundle(of: node)
    #expect(bundle.authorities == [control.certificate] && state.signingAuthorities == [control.certificate])
    for path in ["ns/shop/sa/api", "node/w1"] {
      let forged = try chain(path, by: worker)
      #expect(throws: CertificateError.unknownAuthority) { try bundle.verify(chain: forged, at: Self.now, as: .client) }
      #expect(throws: CertificateError.unknownAuthority) { try bundle.verifyClient(chain: forged, at: Self.now) }
    }
  }

  @Test(arguments: ["n1", "w1"], [PeerRole.client, .server])
  func `links and entries believe a worker node's CA for its own name alone`(node: String, role: PeerRole) throws {
    let bundle = try bundle(of: node)
    #expect(try bundle.verifyNode(chain: chain("node/w1", by: worker), at: Self.now, as: role).node?.string == "w1")
    for forged in [try chain("node/n1", by: worker), try chain("node/w2", by: worker), try chain("ns/shop/sa/api", by: worker)]
    {
      #expect(throws: CertificateError.unknownAuthority) { try bundle.verifyNode(chain: forged, at: Self.now, as: role) }
    }
  }

  @Test mutating func `narrowing a grant ends the certificates of the withdrawn identity, and no others`() throws {
    let (api, teller) = (try issuedToWorker("ns/shop/sa/api"), try issuedToWorker("ns/bank/sa/teller"))
    _ = try bundle().verify(chain: api, at: Self.now, as: .client)
    _ = state.changeRights(.grant(try NodeName("w1"), try Self.grant("bank/teller")), at: LogIndex(3))
    let narrowed = try bundle()
    #expect(throws: CertificateError.notGranted) { try narrowed.verify(chain: api, at: Self.now, as: .client) }
    #expect(try narrowed.verify(chain: teller, at: Self.now, as: .client).workload?.serviceAccount == "teller")
  }

  @Test mutating func `a node that has not heard of a wider grant accepts its certificates`() throws {
    let behind = try bundle()
    _ = state.changeRights(.grant(try NodeName("w1"), try Self.grant("mail")), at: LogIndex(3))
    #expect(try behind.verify(chain: issuedToWorker("ns/mail/sa/a"), at: Self.now, as: .client).workload?.namespace == "mail")
  }

  @Test mutating func `a forgotten worker node's certificates end, and do not return under another name`() throws {
    let (api, node) = (try issuedToWorker("ns/shop/sa/api"), try issuedToWorker("node/w1"))
    _ = state.forget(try NodeName("w1"), at: LogIndex(3))
    #expect(throws: CertificateError.forgottenNode) { try bundle().verify(chain: api, at: Self.now, as: .client) }
    _ = state.addAnchor(try NodeName("w2"), worker.certificate.der, at: LogIndex(4))
    state.rights.workers[try NodeName("w2")] = try Self.grant("mail")
    for old in [api, node] {
      #expect(throws: CertificateError.notGranted) { try bundle().verifyNode(chain: old, at: Self.now, as: .client) }
    }
  }

  @Test func `a worker node's CA is its own`() throws {
    func refusal(_ certificate: Certificate, for node: String) throws -> String {
      state.refusal(ofAuthority: certificate.der, forWorker: try NodeName(node)) ?? ""
    }
    let renewed = try #require(try worker.renewed(now: Self.now, lifetime: 60 * Self.day))
    #expect(try refusal(renewed.certificate, for: "w1").isEmpty && refusal(Self.authority("w2").certificate, for: "w2").isEmpty)
    #expect(try refusal(Self.authority("w1").certificate, for: "w1").contains("keeps its key"))
    #expect(try refusal(control.certificate, for: "w2").contains("of n1"))
    #expect(try refusal(Self.authority("w2", key: control.key).certificate, for: "w2").contains("of n1"))
    var tampered = try Self.authority("w2").certificate.der
    tampered[tampered.count - 1] ^= 1
    #expect(try refusal(Certificate(der: tampered), for: "w2").contains("its own key"))
  }
}
