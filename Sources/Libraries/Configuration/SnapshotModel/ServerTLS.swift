/// A gateway server's TLS settings: its certificates and its client verification (Istio, Gateway `tls`).
public struct ServerTLS: Sendable, Hashable {
  /// Where certificate and key come from.
  public enum Source: Sendable, Hashable {
    /// The gateway workload's own identity, under the mesh's trust (ISTIO_MUTUAL).
    case workload
    case files(certificate: String, key: String)
    /// PEM of a Secret.
    case material(certificate: [UInt8], key: [UInt8])
    /// No certificate is available, so handshakes fail. The value is the reason.
    case missing(String)
  }
  public enum Authorities: Sendable, Hashable {
    case file(String)
    case material([UInt8])
  }
  public enum ClientCertificate: Sendable, Hashable { case notAsked, optional, required }
  public enum Version: Int, Sendable, Hashable, Comparable {
    case tls12 = 12
    case tls13 = 13
    public static func < (a: Version, b: Version) -> Bool { a.rawValue < b.rawValue }
  }

  /// A single certificate, or one for each key type.
  public var sources: [Source]
  public var clientCertificate: ClientCertificate
  /// Whether a client with an untrusted certificate is accepted, and treated as having no certificate.
  public var acceptsUnverified = false
  /// The CAs that verify client certificates.
  public var authorities: Authorities?
  /// A client certificate must have one of these SANs. If the list is empty, any trusted certificate is accepted.
  public var subjectAltNames: [String]
  /// Base64 of SHA-256 of a client's public key; empty: any.
  public var publicKeyHashes: [String]
  /// Hexadecimal SHA-256 of a client's certificate, in lower case; empty: any.
  public var certificateHashes: [String]
  public var minimum: Version
  public var maximum: Version
  /// OpenSSL's names for TLS 1.2; empty: the default.
  public var cipherSuites: [String]
  /// OpenSSL's names of groups for key exchange, best first; empty: the default.
  public var curves: [String] = []
  /// The revocation lists (CRLs) for client certificates.
  public var revocations: Authorities?
  /// The configured ALPN protocols; empty means those that the server supports.
  public var applicationProtocols: [String] = []

  /// The ALPN protocols to offer, given those that the server supports. An opaque server may offer any.
  public func offered(_ spoken: [String]) -> [String] {
    if applicationProtocols.isEmpty { return spoken }
    return spoken.isEmpty ? applicationProtocols : applicationProtocols.filter(spoken.contains)
  }

  public init(
    sources: [Source], clientCertificate: ClientCertificate = .notAsked, authorities: Authorities? = nil,
    subjectAltNames: [String] = [], publicKeyHashes: [String] = [], certificateHashes: [String] = [],
    minimum: Version = .tls12, maximum: Version = .tls13, cipherSuites: [String] = []
  ) {
    self.sources = sources
    self.clientCertificate = clientCertificate
    self.authorities = authorities
    self.subjectAltNames = subjectAltNames
    self.publicKeyHashes = publicKeyHashes
    self.certificateHashes = certificateHashes
    self.minimum = minimum
    self.maximum = maximum
    self.cipherSuites = cipherSuites
  }
}
