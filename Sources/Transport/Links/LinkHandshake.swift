import Networking
import Primitives

/// A link's handshake after TLS: each side sends a Hello, validates the peer's, and responds with a Welcome.
///
/// A peer is authenticated if its certificate chains to the trust bundle. It is also authenticated if it proves the join secret
/// or a token on this TLS connection, and its certificate chains to the CA that it offers. In both cases the certificate must
/// name the node that the peer claims to be.
///
/// Authentication is not enough, because a removed node's certificate is still valid. So `admit` then decides whether the peer
/// may connect. It is called for each of the peer's proofs in turn, until it accepts one.
struct LinkHandshake {
  /// This side's identity and secrets.
  struct Local {
    var node: LocalNode
    var authorities: [[UInt8]]
    var joinSecret: [UInt8]?
    /// Alternative join secrets that are also accepted from peers.
    var otherSecrets: [[UInt8]] = []
    /// The node that this side dialled; nil for an inbound link.
    var dialled: NodeName?
    var isReplacement = false
    var versions = ProtocolRange.links
    /// This side's join token, if any.
    var token: LinkToken?
    /// Validates the join token that the peer presents.
    var judgeToken: LinkTokenJudge = { _, _, _ in .refused("it knows no join tokens yet") }
    var wallSeconds: () -> UInt64? = { nil }
    /// Tells this side's cluster from others of the same name, when it is known.
    var clusterID: ClusterID?
    /// The keys that prove this side's membership, and the bundle that verifies the peer's.
    var membership: (keys: MemberKeys, bundle: TrustBundle)?
  }

  /// The facts of the TLS connection and its peer.
  struct Channel {
    /// Whether this side is the TLS client or server.
    var role: PeerRole
    var exporter: [UInt8]
    /// The identity under the trust bundle, or why there is none.
    var identity: Result<SPIFFEID, CertificateError>
    /// Returns the identity that the peer would have if the given CAs were trusted.
    var identityUnder: ([[UInt8]]) -> Result<SPIFFEID, CertificateError>
  }

  struct Peer: Hashable, Sendable {
    var node: NodeName
    var incarnation: UInt64
    var trust: LinkTrust
    var authorities: [[UInt8]]
    var isReplacement: Bool
    var version: UInt16
    /// The peer's wall clock less this side's, in seconds; nil when one of them is not known.
    var clockLead: Int64?
    /// The id of the peer's cluster, as far as the peer knew it.
    var clusterID: ClusterID?
    /// The peer has proved that it holds the key of the first CA that it offers.
    var ownsAuthority = false
    /// The peer is trusted only for a signed token, so its frames are held until the Raft log records its node class.
    var awaitsAdmission = false
  }

  /// A handshake refusal, with a message for each side.
  struct Refusal: Error, Hashable {
    var code: LinkRejection
    /// The node that the peer claims to be, if the handshake got that far.
    var node: NodeName?
    /// The text after "n4 at 127.0.0.4:50312 was refused: ".
    var here: String
    /// The text after "127.0.0.1:15010 (n1) refused this node: ".
    var there: String
  }

  enum Effect {
    case send(Frame)
    /// Both sides have authenticated each other.
    case established(Peer)
    /// This side refuses the peer. An earlier effect sends the Reject frame.
    case refuse(Refusal)
    /// The peer refused this side.
    case refused(LinkRejection, String)
    /// The peer broke the rules of the handshake.
    case fail(String)
  }

  private let local: Local
  private let channel: Channel
  private(set) var peer: Peer?
  private var hasReceivedWelcome = false
  private var welcomeProof: [UInt8] = []
  private var isOver = false

  init(_ local: Local, _ channel: Channel) {
    self.local = local
    self.channel = channel
  }

  /// Whether the peer's Hello was accepted.
  var isPeerKnown: Bool { peer != nil }

  /// The first frame this side sends.
  var hello: Frame {
    let node = local.node
    let secretProof = local.joinSecret.map { proof(of: $0) }
    let tokenProof = local.token?.keys.proof { proof(of: $0) } ?? []
    let isSigned = local.token?.keys.isSigned == true
    // The field for a token's proof has a fixed size. A signed token leaves zeros there, and its signature goes into `member`.
    let token = local.token.map {
      LinkHello.TokenProof(id: $0.id, proof: isSigned ? [UInt8](repeating: 0, count: LinkHello.proofBytes) : tokenProof)
    }
    var hello = LinkHello(
      versions: local.versions, cluster: node.cluster, node: node.name, incarnation: node.incarnation,
      isReplacement: local.isReplacement, authorities: local.authorities, proof: secretProof ?? [], token: token,
      wallSeconds: local.wallSeconds(), clusterID: local.clusterID)
    hello.member = local.membership.map { MemberProof($0.keys, trustVersion: $0.bundle.version) { proof(of: $0) } }
    if isSigned { hello.member?.tokenSignature = tokenProof }
    return Frame(kind: .hello, lane: .urgent, body: hello.body)
  }

  /// Handles the peer's next frame. If all other checks pass, `admit` is called for each `LinkTrust` that the peer has proved,
  /// until one is accepted.
  mutating func receive(_ frame: Frame, admit: (Peer) -> Refusal?) -> [Effect] {
    guard !isOver else { return [] }
    switch frame.kind {
    case .hello where peer == nil:
      do throws(Refusal) {
        let judged = try judge(frame.body)
        peer = try admitted(judged, admit)
        return [.send(Frame(kind: .welcome, lane: .urgent, body: judged.answer))] + completion()
      } catch {
        return reject(error)
      }
    case .welcome where !hasReceivedWelcome:
      hasReceivedWelcome = true
      welcomeProof = frame.body
      return completion()
    case .reject:
      isOver = true
      guard let notice = try? LinkNotice(parsing: frame.body) else { return [.fail("it sent a refusal that cannot be read")] }
      let code = LinkRejection(rawValue: notice.code) ?? .declined
      let isVerdict = code.deniesMembership || code == .copy
      return [.refused(isVerdict && mayBeImpostor ? .untrustedCertificate : code, notice.text)]
    default:
      isOver = true
      return [.fail("it sent \(frame.kind.words) before the handshake was finished")]
    }
  }

  /// Whether the peer's claims about this node's membership must be ignored, because it has not proved to be a member.
  /// Only a joining node, which knows no member yet, believes a peer that it trusts by its own token alone.
  private var mayBeImpostor: Bool {
    guard let peer else { return true }
    return peer.trust == .ownToken && (local.membership?.bundle.version ?? 0) > 0
  }

  private mutating func reject(_ refusal: Refusal) -> [Effect] {
    isOver = true
    let notice = LinkNotice(code: refusal.code.rawValue, text: refusal.there)
    return [.send(Frame(kind: .reject, lane: .urgent, body: notice.body)), .refuse(refusal)]
  }

  /// Establishes the link once the peer's Hello is accepted and its Welcome has arrived, in either order.
  /// A peer that is trusted only by this node's own token must prove that token in its Welcome.
  private mutating func completion() -> [Effect] {
    guard let peer, hasReceivedWelcome else { return [] }
    if peer.trust == .ownToken, let token = local.token {
      let isProved = token.keys.accepts(welcomeProof) {
        proof(of: $0, by: channel.role.other, node: peer.node, authorities: peer.authorities)
      }
      guard isProved else {
        // A worker node cannot prove the token back to this node, which will trust it once it has the Raft log.
        let isEarly = token.keys.isSigned && welcomeProof.isEmpty
        return reject(
          Refusal(
            code: isEarly ? .untrustedCertificate : .tokenRefused, node: peer.node,
            here: "it did not prove that it knows this node's join token",
            there: "it did not prove that it knows the join token of this node"))
      }
    }
    isOver = true
    return [.established(peer)]
  }

  /// A proof, bound to this connection and direction, that this side knows a key.
  private func proof(of key: [UInt8]) -> [UInt8] {
    proof(of: key, by: channel.role, node: local.node.name, authorities: local.authorities)
  }

  private func proof(of key: [UInt8], by role: PeerRole, node: NodeName, authorities: [[UInt8]]) -> [UInt8] {
    JoinProof.make(
      secret: key, role: role, exporter: channel.exporter, cluster: local.node.cluster, node: node, authorities: authorities)
  }

  /// The result of checking a Hello.
  private struct Judged {
    /// One entry for each `LinkTrust` that the peer has proved.
    var peers: [Peer]
    /// The body of this side's Welcome.
    var answer: [UInt8]
    /// Why the peer's join token was rejected.
    var tokenRefusal: Refusal?
  }

  private func admitted(_ judged: Judged, _ admit: (Peer) -> Refusal?) throws(Refusal) -> Peer {
    var refusals: [Refusal] = []
    for peer in judged.peers {
      guard let refusal = admit(peer) else { return peer }
      refusals.append(refusal)
    }
    // A peer that came with a token is told why the token failed, not how else it might have joined.
    if refusals.last?.code == .declined, let words = judged.tokenRefusal { throw words }
    throw refusals.last
      ?? Refusal(code: .declined, here: "there is no reason to let it in", there: "there is no reason to let this node in")
  }

  private func judge(_ body: [UInt8]) throws(Refusal) -> Judged {
    let hello: LinkHello
    do {
      hello = try LinkHello(parsing: body)
    } catch {
      throw Refusal(code: .malformedHello, here: "it is not a mesh-node of this kind", there: "the greeting cannot be read")
    }
    let version = try checkPlace(hello)
    let ownsAuthority = ownsAuthority(hello)
    let tokenKey = judgeToken(hello, ownsAuthority: ownsAuthority)
    let isSigned = (try? tokenKey?.get())?.isSigned == true
    let (identity, reasons) = try believe(hello, tokenKey, ownsAuthority: ownsAuthority)
    guard identity.node == hello.node else {
      throw Refusal(
        code: .identityMismatch, node: hello.node, here: "its certificate names \(identity), not this node",
        there: "the certificate names \(identity), not node \(hello.node)")
    }
    try checkCluster(hello)
    let peers = reasons.map { trust in
      Peer(
        node: hello.node, incarnation: hello.incarnation, trust: trust, authorities: hello.authorities,
        isReplacement: hello.isReplacement, version: version, clockLead: clockLead(hello), clusterID: hello.clusterID,
        ownsAuthority: ownsAuthority, awaitsAdmission: isSigned && hello.token.map { trust == .token($0.id) } == true)
    }
    switch tokenKey {
    // A peer joining by token does not know this side's CA yet, so the token authenticates both sides.
    case .success(let keys)?: return Judged(peers: peers, answer: keys.proof { proof(of: $0) })
    case .failure(let refusal)?: return Judged(peers: peers, answer: [], tokenRefusal: refusal)
    case nil: return Judged(peers: peers, answer: [])
    }
  }

  /// Compares cluster ids, since a node that bootstrapped alone forms a second cluster with the same name and secret.
  private func checkCluster(_ hello: LinkHello) throws(Refusal) {
    guard let own = local.clusterID, let other = hello.clusterID, own != other else { return }
    let words =
      "each of the two has begun a cluster '\(hello.cluster)' of its own; to bring one into the other's, "
      + "end it, move its data directory away and start it again"
    throw Refusal(code: .wrongCluster, node: hello.node, here: words, there: words)
  }

  private func clockLead(_ hello: LinkHello) -> Int64? {
    guard let theirs = hello.wallSeconds, let ours = local.wallSeconds() else { return nil }
    return Int64(clamping: theirs).subtractingReportingOverflow(Int64(clamping: ours)).partialValue
  }

  /// The keys of the token that the peer proved, or why it is not accepted; nil when it came with none.
  private func judgeToken(_ hello: LinkHello, ownsAuthority: Bool) -> Result<TokenKeys, Refusal>? {
    guard let token = hello.token else { return nil }
    let refused: (String) -> Refusal = { words in
      Refusal(
        code: .tokenRefused, node: hello.node, here: "its join token \(hexString(token.idBytes)) is not accepted: \(words)",
        there: words)
    }
    let keys: TokenKeys
    switch local.judgeToken(token.id, hello.node, hello.authorities) {
    case .refused(let words): return .failure(refused(words))
    case .undecided(let words):
      var refusal = refused(words)
      refusal.code = .untrustedCertificate
      return .failure(refusal)
    case .key(let key): keys = .shared(key)
    case .signed(let newcomer, let answer):
      guard ownsAuthority else { return .failure(refused("the node did not prove the key of the authority that it offers")) }
      keys = .pair(own: answer, peer: newcomer)
    }
    let shown = keys.isSigned ? hello.member?.tokenSignature ?? [] : token.proof
    guard keys.accepts(shown, { proof(of: $0, in: hello) }) else {
      return .failure(refused("the secret of the join token is not right; copy the whole token"))
    }
    return .success(keys)
  }

  /// Checks the version, cluster and name before doing any computation for the peer.
  private func checkPlace(_ hello: LinkHello) throws(Refusal) -> UInt16 {
    guard let version = local.versions.common(with: hello.versions) else {
      let own = local.versions
      let other = hello.versions
      throw Refusal(
        code: .versionMismatch, node: hello.node,
        here: "it speaks link protocol \(other.min) to \(other.max), this node \(own.min) to \(own.max); upgrade the older one",
        there: "this node speaks link protocol \(other.min) to \(other.max), it \(own.min) to \(own.max); upgrade the older one"
      )
    }
    let node = local.node
    guard hello.cluster == node.cluster else {
      throw Refusal(
        code: .wrongCluster, node: hello.node, here: "it belongs to cluster '\(hello.cluster)', this node to '\(node.cluster)'",
        there: "this node belongs to cluster '\(hello.cluster)', it to '\(node.cluster)'; correct \"cluster\" in cluster.json")
    }
    if hello.node == node.name {
      if hello.incarnation == node.incarnation {
        throw Refusal(
          code: .selfConnection, node: hello.node, here: "it is this node itself", there: "the node has called itself")
      }
      throw Refusal(
        code: .nameInUse, node: hello.node, here: "it has this node's name, '\(node.name)'; rename one of them",
        there: "it has the name '\(node.name)' too; rename one of them")
    }
    if let dialled = local.dialled, dialled != hello.node {
      throw Refusal(
        code: .identityMismatch, node: hello.node, here: "\(dialled) was expected there; correct the addresses in cluster.json",
        there: "it expected \(dialled) at this node's address; correct the addresses in its cluster.json")
    }
    return version
  }

  /// Returns the node that the peer's certificate names, and every reason to trust it, the simplest first.
  private func believe(
    _ hello: LinkHello, _ tokenKey: Result<TokenKeys, Refusal>?, ownsAuthority: Bool
  ) throws(Refusal) -> (SPIFFEID, [LinkTrust]) {
    var reasons: [LinkTrust] = []
    if case .success = channel.identity {
      reasons.append(.bundle)
    } else if ownsAuthority, isInBundle(hello) {
      reasons.append(.bundle)
    }
    let provesSecret = provesSecret(hello)
    if provesSecret { reasons.append(.joinSecret) }
    if let token = hello.token, case .success? = tokenKey { reasons.append(.token(token.id)) }
    if let version = laterTrustVersion(hello) { reasons.append(.laterMember(trustVersion: version)) }
    // The peer's Welcome must prove this node's token. The peer's own token means nothing: a member may still present one.
    if local.token != nil { reasons.append(.ownToken) }
    switch channel.identity {
    case .success(let identity): return (identity, reasons)
    case .failure(let reason):
      if !reasons.isEmpty { return (try identity(under: hello), reasons) }
      if case .failure(let refusal)? = tokenKey { throw refusal }
      throw unproved(hello, reason)
    }
  }

  private func ownsAuthority(_ hello: LinkHello) -> Bool {
    guard let member = hello.member, let own = hello.authorities.first else { return false }
    return member.isSigned(by: own) { proof(of: $0, in: hello) }
  }

  private func isInBundle(_ hello: LinkHello) -> Bool {
    guard let bundle = local.membership?.bundle, let own = hello.authorities.first else { return false }
    return MemberProof.isKnown(own, of: hello.node, to: bundle)
  }

  private func laterTrustVersion(_ hello: LinkHello) -> UInt64? {
    guard let (keys, bundle) = local.membership, let member = hello.member, member.trustVersion > bundle.version,
      member.proves(keys, prove: { proof(of: $0, in: hello) })
    else { return nil }
    return member.trustVersion
  }

  /// The proof of a key that the sender of `hello` has to show.
  private func proof(of key: [UInt8], in hello: LinkHello) -> [UInt8] {
    proof(of: key, by: channel.role.other, node: hello.node, authorities: hello.authorities)
  }

  private func provesSecret(_ hello: LinkHello) -> Bool {
    guard let secret = local.joinSecret, !hello.proof.isEmpty else { return false }
    return ([secret] + local.otherSecrets).contains { constantTimeEqual(proof(of: $0, in: hello), hello.proof) }
  }

  /// The refusal for an unknown peer that has not proved the join secret.
  private func unproved(_ hello: LinkHello, _ reason: CertificateError) -> Refusal {
    guard local.joinSecret != nil else {
      return Refusal(
        code: .untrustedCertificate, node: hello.node,
        here: "\(reason), and this node has no join secret with which it could prove itself; start this one with a token",
        there: "\(reason), and it has no join secret to check this node's proof with; it may need a token")
    }
    guard !hello.proof.isEmpty else {
      return Refusal(
        code: .joinSecretMissing, node: hello.node, here: "\(reason), and it did not prove that it knows the join secret",
        there: "this node has no join secret; copy the join secret file of a node of the cluster, or start it with a token: "
          + "mesh-node token create")
    }
    return Refusal(
      code: .joinSecretMismatch, node: hello.node,
      here: "its join secret is not this node's; both need the join secret file of the cluster",
      there: "join secret does not match; a node that was shut out comes back with a new token only; "
        + "for any other node, copy the join secret file of a node of the cluster")
  }

  /// The node that the peer's certificate names, assuming that the CA it offers is trusted.
  private func identity(under hello: LinkHello) throws(Refusal) -> SPIFFEID {
    switch channel.identityUnder(hello.authorities) {
    case .success(let identity): return identity
    case .failure(let error):
      throw Refusal(
        code: .untrustedCertificate, node: hello.node, here: "\(error) under the authority it offers",
        there: "\(error) under the authority this node offers")
    }
  }
}

extension PeerRole {
  fileprivate var other: PeerRole { self == .server ? .client : .server }
}

/// Counts failed authentications by source address, to block brute-force attempts before the TLS handshake.
struct ProofLimiter {
  private struct Source {
    var windowStart: Instant
    var failures: Int
  }
  private var sources: [IPAddress: Source] = [:]
  var count: Int { sources.count }

  mutating func recordFailure(from address: IPAddress, now: Instant) {
    if var source = sources[address], now - source.windowStart < LinkLimits.proofWindow {
      source.failures += 1
      sources[address] = source
      return
    }
    if sources[address] == nil, sources.count >= LinkLimits.failedProofSourcesMax, let oldest = oldestSource() {
      sources[oldest] = nil
    }
    sources[address] = Source(windowStart: now, failures: 1)
  }

  func isShutOut(_ address: IPAddress, now: Instant) -> Bool {
    guard let source = sources[address], now - source.windowStart < LinkLimits.proofWindow else { return false }
    return source.failures >= LinkLimits.failedProofsMax
  }

  private func oldestSource() -> IPAddress? { sources.min { $0.value.windowStart < $1.value.windowStart }?.key }
}

extension LinkHandshake.Peer {
  /// The clock skew that remains after allowing for the time that the Hello may have waited to be read.
  func clockLead(afterHandshakeOf time: Duration) -> Int64? {
    clockLead.map { $0 < 0 ? min(0, $0 + time.components.seconds) : $0 }
  }
}
