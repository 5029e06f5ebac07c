import Primitives

/// The keys and restrictions of a signed join token. Reading them lets nobody join or impersonate the cluster.
public struct TokenTerms: Hashable, Sendable {
  /// Bytes of a public key or a sealed seed; those of P-256 have 91 and 61.
  public static let keyBytesMax = 128

  /// The DER public key that verifies the joining node's signature.
  public let publicKey: [UInt8]
  /// The seed of the key that signs the cluster's response to a join, encrypted with the Secrets' encryption key.
  public let sealedAnswerSeed: [UInt8]
  /// Nil for a control node's token.
  public let grant: WorkerGrant?
  /// The only name that may join; nil for any.
  public let node: NodeName?

  public init(publicKey: [UInt8], sealedAnswerSeed: [UInt8], grant: WorkerGrant? = nil, node: NodeName? = nil) {
    self.publicKey = publicKey
    self.sealedAnswerSeed = sealedAnswerSeed
    self.grant = grant
    self.node = node
  }

  func encode(to writer: inout ByteWriter) {
    writer.lengthPrefixed(publicKey)
    writer.lengthPrefixed(sealedAnswerSeed)
    writer.bool(grant != nil)
    grant?.encode(to: &writer)
    writer.bool(node != nil)
    if let node { writer.string(node.string) }
  }

  init(from reader: inout ByteReader) throws(ByteError) {
    publicKey = Array(try reader.lengthPrefixed(max: Self.keyBytesMax))
    sealedAnswerSeed = Array(try reader.lengthPrefixed(max: Self.keyBytesMax))
    grant = try reader.bool() ? try WorkerGrant(from: &reader) : nil
    node = try reader.bool() ? try reader.dnsLabel() : nil
  }
}
