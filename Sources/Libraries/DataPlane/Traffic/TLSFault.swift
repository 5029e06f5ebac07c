/// Why TLS with an upstream failed.
public enum TLSFault: String, Hashable, Sendable, Codable {
  /// The caller has no certificate to show.
  case noOwnCertificate
  /// This side has refused the server's certificate.
  case untrustedPeer
  case refusedByPeer
  case notTLS
  case other

  /// A later version may have further ones.
  public init(from decoder: any Decoder) throws {
    self = TLSFault(rawValue: try decoder.singleValueContainer().decode(String.self)) ?? .other
  }
}
