import Networking
import Primitives
import Testing

@testable import Transport

/// Tokens that are proved by signatures, and the proof by which a worker node knows a control node.
struct SignedTokenTests {
  private let holder = PrivateKey(seed: [1])
  private let answer = PrivateKey(seed: [2])

  /// A node that trusts only its own CA, and has no join secret.
  private struct Side {
    let name: NodeName
    let signer: CertificateSigner
    var keys: MemberKeys
    var trustVersion: UInt64 = 1
    var token: LinkToken?
    var answer = LinkTokenAnswer.refused("unknown")

    init(_ text: String) throws {
      name = try NodeName(text)
      signer = try CertificateSigner.selfSigned(trustDomain: "cluster.local", node: name, now: 1_000_000, lifetime: 60)
      keys = MemberKeys(authority: signer.key, shared: [])
    }

    func handshake(as role: PeerRole, with peer: Side) throws -> LinkHandshake {
      let node = LocalNode(
        name: name, cluster: try DNSLabel("test"), incarnation: 1, trustDomain: "cluster.local",
        address: .ip(.loopback, port: 15010))
      var local = LinkHandshake.Local(node: node, authorities: [signer.certificate.der], token: token)
      local.judgeToken = { [answer] _, _, _ in answer }
      local.membership = (
        keys, try TrustBundle(trustDomain: "cluster.local", authorities: [signer.certificate], version: trustVersion)
      )
      let identity = try SPIFFEID.node(trustDomain: "cluster.local", name: peer.name)
      return LinkHandshake(
        local,
        LinkHandshake.Channel(role: role, exporter: [1], identity: .failure(.unknownAuthority)) { _ in .success(identity) })
    }

    /// The peer as this side believes it after the peer's Hello and Welcome.
    func belief(in peer: Side) throws -> LinkHandshake.Peer? {
      var (own, other) = (try handshake(as: .server, with: peer), try peer.handshake(as: .client, with: self))
      var frames = [other.hello, Frame(kind: .welcome, lane: .urgent, body: [])]
      for case .send(let frame) in other.receive(own.hello, admit: { _ in nil }) where frame.kind == .welcome {
        frames[1] = frame
      }
      for frame in frames {
        for case .established(let peer) in own.receive(frame, admit: { _ in nil }) { return peer }
      }
      return nil
    }
  }

  private func sides() throws -> (newcomer: Side, member: Side) {
    var (newcomer, member) = (try Side("w1"), try Side("n1"))
    newcomer.token = LinkToken(id: 7, own: holder, cluster: answer.publicKey)
    member.answer = .signed(newcomer: holder.publicKey, answer: answer)
    return (newcomer, member)
  }

  @Test func `both sides believe each other, and the newcomer's frames wait for the log`() throws {
    let (newcomer, member) = try sides()
    let guest = try #require(try member.belief(in: newcomer))
    #expect(guest.trust == .token(7) && guest.awaitsAdmission)
    #expect(try newcomer.belief(in: member)?.trust == .ownToken)
  }

  @Test func `the public key in the log proves no token`() throws {
    var (newcomer, member) = try sides()
    let key = holder.publicKey.der
    member.trustVersion = 2
    for token in [LinkToken(id: 7, key: key), LinkToken(id: 7, own: PrivateKey(seed: key), cluster: answer.publicKey)] {
      newcomer.token = token
      #expect(try member.belief(in: newcomer) == nil)
    }
  }

  @Test func `another holder of the token cannot answer for the cluster`() throws {
    var (newcomer, member) = try sides()
    newcomer.trustVersion = 2
    member.answer = .signed(newcomer: holder.publicKey, answer: holder)
    #expect(try newcomer.belief(in: member) == nil)
  }

  @Test func `a newcomer needs the key of the CA that it offers`() throws {
    var (newcomer, member) = try sides()
    member.trustVersion = 2
    newcomer.keys = MemberKeys(authority: holder, shared: [])
    #expect(try member.belief(in: newcomer) == nil)
  }

  @Test func `a worker node that was away believes a later control node, and no other worker node`() throws {
    var (worker, later) = (try Side("w1"), try Side("n9"))
    worker.keys.controlKey = answer.publicKey
    later.trustVersion = 5
    later.keys.controlKey = answer.publicKey
    #expect(try worker.belief(in: later) == nil)
    later.keys = MemberKeys(authority: later.signer.key, shared: [], control: [holder, answer])
    #expect(try worker.belief(in: later)?.trust == .laterMember(trustVersion: 5))
  }
}
