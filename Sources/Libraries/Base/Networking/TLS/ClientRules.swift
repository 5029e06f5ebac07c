import COpenSSL
import Primitives

/// The rules by which a server accepts clients from outside the mesh (Istio, Gateway `tls`).
public struct ClientRules: Sendable {
  public let authorities: [Certificate]
  /// A client without a certificate is refused.
  public let isRequired: Bool
  /// The allowed SANs (DNS, IP or URI), one of which the client's certificate must have. Empty allows any trusted client.
  public let names: [String]
  /// The allowed public key pins, as Base64 SHA-256 of the client's `SubjectPublicKeyInfo`. Empty allows any key.
  public let publicKeyHashes: [String]
  /// The allowed certificate pins, as lower-case hexadecimal SHA-256. Empty allows any certificate.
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

  /// Throws if a verified client certificate does not match the configured names and pins.
  func check(_ leaf: Certificate) throws(CertificateError) {
    if !names.isEmpty, !names.contains(where: leaf.isFor) { throw .wrongHost(names.joined(separator: ", ")) }
    guard !publicKeyHashes.isEmpty || !certificateHashes.isEmpty else { return }
    // Either kind of pin is enough (Envoy, CertificateValidationContext).
    if certificateHashes.contains(hexString(leaf.fingerprint)) { return }
    let hash = Base64.encode(SHA256.hash(try leaf.publicKey.der))
    guard publicKeyHashes.contains(hash) else { throw .unexpectedIdentity(leaf.subject) }
  }
}
