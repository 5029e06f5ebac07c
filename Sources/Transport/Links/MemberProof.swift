import Networking
import Primitives

/// The keys by which a node shows that it is a member to a peer that cannot verify its certificate.
///
/// A node that was away has an old trust bundle, and may have a certificate of an authority that is forgotten by now.
public struct MemberKeys: Sendable {
  /// The key of the node's own CA, which the cluster knows for as long as the node is a member.
  var authority: PrivateKey
  /// Known to all members: the present one, then those before it.
  var shared: [[UInt8]]

  public init(authority: PrivateKey, shared: [[UInt8]]) {
    self.authority = authority
    self.shared = Array(shared.prefix(LinkLimits.memberProofsMax))
  }
}

/// A Hello's proof of `MemberKeys`, bound to one connection and direction.
struct MemberProof: Hashable, Sendable {
  /// The version of the sender's trust bundle.
  var trustVersion: UInt64
  var signature: [UInt8]
  /// One for each shared key: the receiver may have missed the latest.
  var proofs: [[UInt8]]

  /// - Parameter prove: makes the `JoinProof` of a key for the sender.
  init(_ keys: MemberKeys, trustVersion: UInt64, prove: ([UInt8]) -> [UInt8]) {
    self.trustVersion = trustVersion
    signature = keys.authority.sign(Self.signed(prove))
    proofs = keys.shared.map { prove(Self.label + $0) }
  }

  private static let label = Array("mesh-node member 1".utf8)
  private static func signed(_ prove: ([UInt8]) -> [UInt8]) -> [UInt8] { label + prove(label) }

  /// Whether the sender has the key of `authority`, and the bundle has that key. A renewed authority keeps its key.
  func isSigned(by authority: [UInt8], of bundle: TrustBundle, prove: ([UInt8]) -> [UInt8]) -> Bool {
    guard let offered = try? Certificate(der: authority), let key = try? offered.publicKey else { return false }
    let subject = offered.subject
    return bundle.authorities.contains { $0.subject == subject && (try? $0.publicKey) == key }
      && key.isValid(signature, for: Self.signed(prove))
  }

  /// Whether the sender knows the receiver's present shared key.
  func proves(_ keys: MemberKeys, prove: ([UInt8]) -> [UInt8]) -> Bool {
    guard let expected = keys.shared.first.map({ prove(Self.label + $0) }) else { return false }
    return proofs.contains { constantTimeEqual($0, expected) }
  }

  func encode(to writer: inout ByteWriter) {
    writer.uint64(trustVersion)
    writer.lengthPrefixed(signature)
    writer.count(proofs.count)
    for proof in proofs { writer.raw(proof) }
  }

  init(from reader: inout ByteReader) throws(ByteError) {
    trustVersion = try reader.uint64()
    signature = Array(try reader.lengthPrefixed(max: LinkLimits.signatureBytesMax))
    proofs = []
    for _ in 0..<(try reader.count(max: LinkLimits.memberProofsMax)) {
      proofs.append(Array(try reader.bytes(count: LinkHello.proofBytes)))
    }
  }
}
