/// How a gateway port proves who it is and what it asks of clients (Istio, Gateway `tls`).
public struct ServerTLS: Sendable, Hashable {
  /// Where certificate and key come from.
  public enum Source: Sendable, Hashable {
    /// The gateway workload's own identity, under the mesh's trust (ISTIO_MUTUAL).
    case workload
    case files(certificate: String, key: String)
    /// PEM of a Secret.
    case material(certificate: [UInt8], key: [UInt8])
    /// There is none: handshakes fail, and this is why.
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

  /// One, or one for each kind of key.
  public var sources: [Source]
  public var clientCertificate: ClientCertificate
  /// A client whose certificate is not trusted is let in, and counts as one without.
  public var acceptsUnverified = false
  /// Whose clients are trusted.
  public var authorities: Authorities?
  /// Names of which a client's certificate must hold one; empty: any that is trusted.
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
  /// Lists of client certificates that were taken back.
  public var revocations: Authorities?
  /// As written; empty: what the server speaks.
  public var applicationProtocols: [String] = []

  /// What a handshake offers of the protocols that the server speaks; an opaque one may speak anything.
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
