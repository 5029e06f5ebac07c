import MeshActors
import Networking
import Primitives

/// A certificate that this node presents or trusts.
public struct HeldCertificate: Sendable {
  public enum Kind: String, Sendable {
    case node, workload, gateway, ca
    /// A CA by which a gateway verifies its clients.
    case clientAuthority = "client-ca"
  }
  public enum State: String, Sendable {
    case valid, expiring, expired
    case notYetValid = "not-yet-valid"

    public var isUsable: Bool { self == .valid || self == .expiring }
  }

  public let name: String
  public let kind: Kind
  public let certificate: Certificate
  /// The advice shown when the certificate is about to expire.
  let remedy: String

  public init(name: String, kind: Kind, certificate: Certificate, remedy: String) {
    self.name = name
    self.kind = kind
    self.certificate = certificate
    self.remedy = remedy
  }

  public var span: CertificateSpan {
    CertificateSpan(name: name, kind: kind.rawValue, from: certificate.notBefore, to: certificate.notAfter)
  }

  /// A certificate is expiring in the last fifth of its life, at most three months. Nodes renew their own earlier.
  public func state(at now: Int64) -> State {
    if now >= certificate.notAfter { return .expired }
    if now < certificate.notBefore { return .notYetValid }
    // The mesh backdates its own certificates, which would account for most of a short lifetime.
    let backdated = kind == .node || kind == .workload ? TLSLimits.certificateBackdateSeconds : 0
    let warning = min((certificate.notAfter - certificate.notBefore - backdated) / 5, Self.warningSecondsMax)
    return certificate.notAfter - now < warning ? .expiring : .valid
  }
  private static let warningSecondsMax: Int64 = 90 * 86_400

  /// A warning with the remedy; nil while the certificate is valid for long.
  public func note(at now: Int64) -> String? {
    let end = UTCTime.text(seconds: certificate.notAfter)
    return switch state(at: now) {
    case .valid: nil
    case .expired: "the \(words) expired at \(end): \(remedy)"
    case .notYetValid:
      "the \(words) is not valid before \(UTCTime.text(seconds: certificate.notBefore)): "
        + "correct this host's clock if it is behind; otherwise \(remedy)"
    case .expiring: "the \(words) ends at \(end): \(remedy)"
    }
  }

  private var words: String {
    switch kind {
    case .node, .workload: "certificate of \(name)"
    case .gateway: "certificate of Gateway \(name)"
    case .ca: "authority \(name)"
    case .clientAuthority: "authority for clients of Gateway \(name)"
    }
  }
}
