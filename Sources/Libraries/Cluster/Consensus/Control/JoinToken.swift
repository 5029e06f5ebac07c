import Primitives

/// Names a join token without telling its secret.
public struct JoinTokenID: Hashable, Comparable, Sendable, CustomStringConvertible {
  public let number: UInt64
  public init(_ number: UInt64) { self.number = number }

  /// Reads the sixteen digits that `description` writes.
  public init?(parsing text: String) {
    guard let number = UInt64(text, radix: 16), JoinTokenID(number).description == text else { return nil }
    self.number = number
  }

  public static func < (a: JoinTokenID, b: JoinTokenID) -> Bool { a.number < b.number }
  public var description: String { String(number, radix: 16).rightAligned(to: 16, with: "0") }
}

/// A token that admits a limited number of nodes until it expires, without their being listed in a cluster file.
public struct JoinToken: Hashable, Sendable {
  public static let verifierBytes = 32

  public let id: JoinTokenID
  /// A key derived one way from the token's secret, used to verify proofs. The secret is never stored. In a token with
  /// `TokenTerms` this is random and unused.
  public let verifier: [UInt8]
  /// Wall-clock milliseconds since 1970.
  public let createdAt: UInt64
  /// The expiry time in Unix milliseconds.
  public let expiresAt: UInt64
  /// The number of nodes that may still join with this token.
  public internal(set) var usesLeft: UInt32
  /// Who made it, for audit.
  public let author: String
  /// The nodes that joined with this token, in order.
  public internal(set) var joined: [NodeName] = []

  public init(
    id: JoinTokenID, verifier: [UInt8], createdAt: UInt64, expiresAt: UInt64, uses: UInt32, author: String
  ) {
    self.id = id
    self.verifier = verifier
    self.createdAt = createdAt
    self.expiresAt = expiresAt
    usesLeft = uses
    self.author = author
  }

  /// Returns the reason why the token is unusable at this wall-clock time, or nil if it is valid.
  public func refusal(at milliseconds: UInt64) -> Outcome.Reason? {
    if milliseconds >= expiresAt { return .tokenExpired }
    return usesLeft == 0 ? .tokenUsed : nil
  }

  func encode(to writer: inout ByteWriter) {
    writer.uint64(id.number)
    writer.raw(verifier)
    writer.uint64(createdAt)
    writer.uint64(expiresAt)
    writer.uint32(usesLeft)
    writer.string(author)
    writer.count(joined.count)
    for node in joined { writer.string(node.string) }
  }

  init(from reader: inout ByteReader) throws(ByteError) {
    id = JoinTokenID(try reader.uint64())
    verifier = Array(try reader.bytes(count: Self.verifierBytes))
    createdAt = try reader.uint64()
    expiresAt = try reader.uint64()
    usesLeft = try reader.uint32()
    guard usesLeft <= ControlLimits.tokenUsesMax else { throw .malformed }
    author = try reader.string(max: ControlLimits.noteBytesMax)
    joined = try reader.list(max: Int(ControlLimits.tokenUsesMax)) { r throws(ByteError) in try r.dnsLabel() }
  }
}

/// A node's join by token, proposed by the member that verified the token.
public struct TokenJoin: Hashable, Sendable {
  public let token: JoinTokenID
  public let node: AdmittedNode
  /// The CA certificate that the node presented, in DER.
  public let certificate: [UInt8]
  /// The sponsoring member's wall-clock milliseconds, which are compared with the token's expiry.
  public let at: UInt64

  public init(token: JoinTokenID, node: AdmittedNode, certificate: [UInt8], at: UInt64) {
    self.token = token
    self.node = node
    self.certificate = certificate
    self.at = at
  }

  func encode(to writer: inout ByteWriter) {
    writer.uint64(token.number)
    node.encode(to: &writer)
    writer.lengthPrefixed(certificate)
    writer.uint64(at)
  }

  init(from reader: inout ByteReader) throws(ByteError) {
    token = JoinTokenID(try reader.uint64())
    node = try AdmittedNode(from: &reader)
    certificate = Array(try reader.lengthPrefixed(max: CertificateLimits.bytesMax))
    at = try reader.uint64()
  }
}
