import COpenSSL
import Primitives

/// The rules by which a server accepts clients from outside the mesh (Istio, Gateway `tls`).
public struct ClientRules: Sendable {
  public let authorities: [Certificate]
  /// A client without a certificate is refused.
  public let isRequired: Bool
  /// DNS names, addresses or URIs of which its certificate must hold one; empty: any trusted one.
  public let names: [String]
  /// Base64 of SHA-256 of its public key (`SubjectPublicKeyInfo`), one of which must fit; empty: any.
  public let publicKeyHashes: [String]
  /// Hexadecimal SHA-256 of its certificate in lower case; empty: any.
  public let certificateHashes: [String]
  /// A client whose certificate is refused is let in as if it had shown none (Envoy, `ACCEPT_UNTRUSTED`).
  public let acceptsUnverified: Bool

  public init(
    authorities: [Certificate], isRequired: Bool, names: [String] = [], publicKeyHashes: [String] = [],
    certificateHashes: [String] = [], acceptsUnverified: Bool = false
  ) {
    self.authorities = authorities
    self.isRequired = isRequired
    self.names = names
    self.publicKeyHashes = publicKeyHashes
    self.certificateHashes = certificateHashes
    self.acceptsUnverified = acceptsUnverified
  }

  /// Refuses a trusted client that is not one of those named.
  func check(_ leaf: Certificate) throws(CertificateError) {
    if !names.isEmpty, !names.contains(where: leaf.isFor) { throw .wrongHost(names.joined(separator: ", ")) }
    guard !publicKeyHashes.isEmpty || !certificateHashes.isEmpty else { return }
    // Either kind of pin is enough (Envoy, CertificateValidationContext).
    if certificateHashes.contains(hexString(leaf.fingerprint)) { return }
    let hash = Base64.encode(SHA256.hash(try leaf.publicKey.der))
    guard publicKeyHashes.contains(hash) else { throw .unexpectedIdentity(leaf.subject) }
  }
}
