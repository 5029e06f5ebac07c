import Telemetry

/// Why TLS with an upstream failed.
public enum TLSFault: String, Hashable, Sendable, Codable {
  /// The caller has no certificate to show.
  case noOwnCertificate
  /// This side has refused the server's certificate.
  case untrustedPeer
  case expiredPeer
  case misnamedPeer
  case refusedByPeer
  case notTLS
  case other

  public var cause: CallCause {
    switch self {
    case .noOwnCertificate: .noOwnCertificate
    case .untrustedPeer: .certificateUntrusted
    case .expiredPeer: .certificateExpired
    case .misnamedPeer: .certificateForOtherName
    case .refusedByPeer: .refusedByPeer
    case .notTLS: .notTLS
    case .other: .otherTLS
    }
  }

  /// Tolerates unknown cases, which a later version may add.
  public init(from decoder: any Decoder) throws {
    self = TLSFault(rawValue: try decoder.singleValueContainer().decode(String.self)) ?? .other
  }
}
