import Networking
import Primitives

/// The node's key and certificate. The key stays the same over renewals, so the rows it signed stay good.
///
/// Renewal needs links, and links need a valid certificate. So a node without one certifies itself with its own authority, which the
/// others trust, until the holder of the role does.
public struct NodeIdentity: Sendable {
  public let id: SPIFFEID
  public let key: PrivateKey
  /// Leaf first.
  public private(set) var chain: [Certificate]
  /// The last certificate from the holder of the role is not valid any more, and the node's own stands in for it.
  public private(set) var hasLapsed = false
  private let chainPath: String
  private let lifetime: Duration
  /// Seconds before its end at which a certificate is given up, so that links are replaced in time.
  private static let marginSecondsMax: Int64 = 5

  /// Loads the identity of a data directory, or makes one.
  public init(directory: String, authority: NodeAuthority, node: NodeName, now: Int64, lifetime: Duration) throws {
    id = try SPIFFEID.node(trustDomain: authority.trustDomain, name: node)
    key = try StoredKey.loadOrMake("\(directory)/node-key.pem")
    chainPath = "\(directory)/node-cert.pem"
    self.lifetime = lifetime
    chain = try StoredChain.load(chainPath, key: key, id: id, validAt: .min) ?? []
    _ = try selfIssueIfInvalid(by: authority, at: now)
  }

  public var leaf: Certificate? { chain.first }

  /// Takes a renewed certificate of the same key, and keeps it on disk.
  public mutating func renew(_ chain: [Certificate]) throws {
    try StoredChain.replace(chainPath, with: chain, key: key, id: id)
    self.chain = chain
    hasLapsed = false
  }

  /// Replaces a certificate that is missing, about to expire or not valid yet; false when it is none of these.
  public mutating func selfIssueIfInvalid(by authority: NodeAuthority, at now: Int64) throws -> Bool {
    if let leaf {
      let life = leaf.notAfter - leaf.notBefore - TLSLimits.certificateBackdateSeconds
      if leaf.isValid(at: now), leaf.notAfter - now > min(Self.marginSecondsMax, life / 5) { return false }
    }
    let hadCertificate = leaf != nil
    let request = try CertificateSigningRequest.make(key: key, identity: id)
    try renew(try authority.issue(for: request, identity: id, now: now, lifetime: lifetime))
    hasLapsed = hadCertificate
    return true
  }
}
