import Primitives

/// Bounds of certificates and TLS connections.
public enum TLSLimits {
  /// Bytes of one DER certificate request; ours have about 300.
  public static let certificateRequestBytesMax = 8 * 1024
  /// Bytes of one PEM file of a key or of certificates; the bundle of 1,000 nodes has about 800 KiB.
  public static let pemBytesMax = 4 * 1024 * 1024
  /// Certificates in one trust bundle: the 4,096 that a cluster's nodes may have, and as many that operators add.
  public static let trustBundleCertificatesMax = 8192
  /// The most certificates for which a bundle builds one OpenSSL store for all chains. Building it takes quadratic time.
  static let wholeStoreCertificatesMax: Int = 16
  /// The size of the parsed certificate cache (about 5 KiB each). It holds two for each node that has just joined.
  static let recentCertificatesMax: Int = 128
  /// The most CRLs in one file: one for each CA that may appear in a chain.
  public static let revocationListsMax = 256
  /// Certificates of a peer's chain, leaf included: leaf, node CA, operator's intermediate, and room for two more.
  public static let chainCertificatesMax = 5
  /// Bytes of the certificate message OpenSSL accepts from a peer.
  public static let peerChainBytesMax = chainCertificatesMax * CertificateLimits.bytesMax
  /// Seconds a new certificate is back-dated, for peers whose clock is behind (Istio: 2 minutes).
  public static let certificateBackdateSeconds: Int64 = 120
  /// Seconds for which a TLS session may be resumed: short, so that a change of certificates is seen soon.
  public static let sessionSeconds = 3600
  /// The most bytes of content in one record (RFC 8446 §5.1).
  static let recordBytes: Int = 16 * 1024
  /// The most bytes that share a system call, and so what a session holds for a peer that does not read.
  static let gatheredBytesMax: Int = 9 * recordBytes
  /// Session tickets issued per connection. Each costs a write and a session copy, and resuming issues a new one.
  public static let ticketsPerConnection = 1
  /// Sessions that a server's context keeps for clients which take no tickets; a few KiB each.
  public static let sessionsWithoutTicket = 1024
  /// Limits on a client's session cache: servers, and sessions per server. A server sends about two per connection.
  public static let resumableServers = 1024
  public static let sessionsPerServer = 4
  /// Bits of an RSA key below which it is refused (NIST SP 800-131A).
  public static let rsaBitsMin = 2048
  /// Bytes of a host name (RFC 1035 §3.1).
  public static let hostNameBytesMax = 255
}
