import Networking
import Primitives

/// The keys by which a node shows that it is a member to a peer that cannot verify its certificate.
///
/// A node that was away has an old trust bundle, and may have a certificate of an authority that is forgotten by now.
package struct MemberKeys: Sendable {
  /// The key of the node's own CA, which the cluster knows for as long as the node is a member.
  var authority: PrivateKey
  /// The keys known to all control nodes: the current one first, then the earlier ones.
  var shared: [[UInt8]]
  /// One signing key per shared key. Set only on control nodes of a cluster that has worker nodes.
  var control: [PrivateKey]
  /// On a worker node, which has no shared key: checks the signatures of control nodes.
  var controlKey: PublicKey?

  package init(authority: PrivateKey, shared: [[UInt8]], control: [PrivateKey] = [], controlKey: PublicKey? = nil) {
    self.control = Array(control.prefix(LinkLimits.memberProofsMax))
    self.controlKey = controlKey
    self.authority = authority
    self.shared = Array(shared.prefix(LinkLimits.memberProofsMax))
  }
}

/// A Hello's proof of `MemberKeys`, bound to one connection and direction.
struct MemberProof: Hashable, Sendable {
  /// The version of the sender's trust bundle.
  var trustVersion: UInt64
  var signature: [UInt8]
  /// One MAC for each shared key, since the receiver may not have the latest key yet.
  var proofs: [[UInt8]]
  /// The signature that proves the sender's join token, if it is a signed token.
  var tokenSignature: [UInt8] = []
  /// The counterpart of `proofs` that worker nodes can verify.
  var controlSignatures: [[UInt8]] = []

  /// Creates the proof that the sender has these keys.
  ///
  /// - Parameter prove: takes a key and returns its `JoinProof`, a MAC that is valid only for this connection and this sender.
  init(_ keys: MemberKeys, trustVersion: UInt64, prove: ([UInt8]) -> [UInt8]) {
    self.trustVersion = trustVersion
    signature = keys.authority.sign(Self.signed(prove))
    proofs = keys.shared.map { prove(Self.label + $0) }
    controlSignatures = keys.control.map { $0.sign(Self.signed(prove)) }
  }

  private static let label = Array("mesh-node member 1".utf8)

  /// The message that the sender's private keys sign. Its `JoinProof` is made from the public label, and only binds it to the connection.
  private static func signed(_ prove: ([UInt8]) -> [UInt8]) -> [UInt8] { label + prove(label) }

  /// Whether the sender has the private key of a CA.
  ///
  /// - Parameter authority: the CA's certificate, in DER.
  func isSigned(by authority: [UInt8], prove: ([UInt8]) -> [UInt8]) -> Bool {
    (try? Certificate(der: authority).publicKey)?.isValid(signature, for: Self.signed(prove)) == true
  }

  /// Whether the bundle has a CA with this subject and key. Keys are compared, since a renewed certificate keeps its key.
  /// A worker node's CA counts only if `node` is that worker node.
  static func isKnown(_ authority: [UInt8], of node: NodeName, to bundle: TrustBundle) -> Bool {
    guard let offered = try? Certificate(der: authority), let key = try? offered.publicKey else { return false }
    let subject = offered.subject
    let known = bundle.authorities + (bundle.nodes?.workers[node]?.authorities ?? [])
    return known.contains { $0.hasSubject(of: offered) && $0.subject == subject && (try? $0.publicKey) == key }
  }

  /// Whether the sender knows the receiver's present shared key.
  func proves(_ keys: MemberKeys, prove: ([UInt8]) -> [UInt8]) -> Bool {
    if let key = keys.controlKey { return controlSignatures.contains { key.isValid($0, for: Self.signed(prove)) } }
    guard let expected = keys.shared.first.map({ prove(Self.label + $0) }) else { return false }
    return proofs.contains { constantTimeEqual($0, expected) }
  }

  func encode(to writer: inout ByteWriter) {
    writer.uint64(trustVersion)
    writer.lengthPrefixed(signature)
    writer.count(proofs.count)
    for proof in proofs { writer.raw(proof) }
    guard !tokenSignature.isEmpty || !controlSignatures.isEmpty else { return }
    writer.lengthPrefixed(tokenSignature)
    writer.count(controlSignatures.count)
    for signature in controlSignatures { writer.lengthPrefixed(signature) }
  }

  init(from reader: inout ByteReader) throws(ByteError) {
    trustVersion = try reader.uint64()
    signature = Array(try reader.lengthPrefixed(max: LinkLimits.signatureBytesMax))
    proofs = []
    for _ in 0..<(try reader.count(max: LinkLimits.memberProofsMax)) {
      proofs.append(Array(try reader.bytes(count: LinkHello.proofBytes)))
    }
    guard !reader.isAtEnd else { return }
    tokenSignature = Array(try reader.lengthPrefixed(max: LinkLimits.signatureBytesMax))
    for _ in 0..<(try reader.count(max: LinkLimits.memberProofsMax)) {
      controlSignatures.append(Array(try reader.lengthPrefixed(max: LinkLimits.signatureBytesMax)))
    }
  }
}
