import Networking
import Primitives

/// The node's key and certificate. Renewals keep the key, so the registry entries it signed stay valid.
///
/// Renewing the certificate needs a link to another node, but a link needs a valid certificate. So a node without a valid
/// certificate issues one from its own CA, which the other nodes trust. It uses that certificate until the holder of the CA
/// role issues a new one.
public struct NodeIdentity: Sendable {
  public let id: SPIFFEID
  public let key: PrivateKey
  /// A message for the operator if a damaged key was replaced.
  public let repair: String?
  /// Leaf first.
  public private(set) var chain: [Certificate]
  /// Whether the certificate from the CA role's holder is no longer valid, and a self-issued one is in use.
  public private(set) var hasLapsed = false
  private let chainPath: String
  private let lifetime: Duration
  /// The most seconds before expiry at which a certificate is replaced, so that connections can be renewed in time.
  private static let marginSecondsMax: Int64 = 5

  /// Loads the identity of a data directory, or makes one.
  ///
  /// - Parameter trust: the trust bundle. A stored certificate that fails under it is replaced, since no link would open to renew it.
  public init(
    directory: String, authority: NodeCA, node: NodeName, now: Int64, lifetime: Duration, trust: TrustBundle? = nil
  ) throws {
    id = try SPIFFEID.node(trustDomain: authority.trustDomain, name: node)
    (key, repair) = try StoredKey.loadOrMake("\(directory)/node-key.pem")
    chainPath = "\(directory)/node-cert.pem"
    self.lifetime = lifetime
    chain = try StoredChain.load(chainPath, key: key, id: id, validAt: .min) ?? []
    if let trust, trust.identityIgnoringTime(of: chain, as: .server) == nil { chain = [] }
    let isSelfIssued: Bool = try certify(by: authority, at: now)
    if isSelfIssued { CertificateWriter.write(chain, to: chainPath) }
  }

  public var leaf: Certificate? { chain.first }

  /// Takes a renewed certificate of the same key, and keeps it on disk.
  public mutating func renew(_ chain: [Certificate]) throws {
    try StoredChain.replace(chainPath, with: chain, key: key, id: id)
    self.chain = chain
    hasLapsed = false
  }

  /// Replaces a certificate that is missing, about to expire or not valid yet. Returns false if no replacement was needed.
  public mutating func selfIssueIfInvalid(by authority: NodeCA, at now: Int64) throws -> Bool {
    guard try certify(by: authority, at: now) else { return false }
    CertificateWriter.writeSoon(chain, to: chainPath)
    return true
  }

  /// Issues a certificate from this node's own CA, unless the present one stays valid for a while. Returns whether it did.
  private mutating func certify(by authority: NodeCA, at now: Int64) throws -> Bool {
    if let leaf {
      let life = leaf.notAfter - leaf.notBefore - TLSLimits.certificateBackdateSeconds
      if leaf.isValid(at: now), leaf.notAfter - now > min(Self.marginSecondsMax, life / 5) { return false }
    }
    let hadCertificate = leaf != nil
    let request = try CertificateSigningRequest.make(key: key, identity: id)
    chain = try authority.issue(for: request, identity: id, now: now, lifetime: lifetime)
    hasLapsed = hadCertificate
    return true
  }
}
