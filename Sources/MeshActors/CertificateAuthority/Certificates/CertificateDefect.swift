import Networking

/// Why a certificate cannot be used now.
public enum CertificateDefect: String, Sendable, CustomStringConvertible {
  case missing = "has not been issued yet"
  case expired = "has expired"
  case notYetValid = "is not valid yet"

  /// Finds the certificate's defect at `now`, in seconds since 1970. Returns nil if the certificate is valid.
  public init?(of certificate: Certificate?, at now: Int64) {
    guard let certificate else {
      self = .missing
      return
    }
    if certificate.isValid(at: now) { return nil }
    self = now < certificate.notBefore ? .notYetValid : .expired
  }

  /// The end of a sentence about the certificate.
  public var description: String { rawValue }
}
