/// Certificates and keys for TLS (Kubernetes `Secret` and `ConfigMap`).
///
/// The values exist in memory only: what is stored is sealed, and what is printed says that something is there.
public struct Secret: Hashable, Sendable {
  public var type: String
  /// The decoded values by key. Empty if the Secret was read without the decryption key.
  public var data: [String: [UInt8]]
  /// Whether the values are unavailable, because they are still encrypted or were omitted from an export.
  public var isSealed: Bool

  /// PEM: the server's or client's certificate chain (`tls.crt`, or `cert` of the generic form).
  public var certificateChain: [UInt8]? { data["tls.crt"] ?? data["cert"] }
  /// PEM: the private key (`tls.key`, or `key`).
  public var privateKey: [UInt8]? { data["tls.key"] ?? data["key"] }
  /// PEM: the CA certificates that verify peers (`ca.crt`, or `cacert`).
  public var authorities: [UInt8]? { data["ca.crt"] ?? data["cacert"] }

  public static let tlsType = "kubernetes.io/tls"
}

/// Plain data (Kubernetes `ConfigMap`); here it carries CA certificates under `ca.crt`.
public struct ConfigMap: Hashable, Sendable {
  public var data: [String: String]
  public var authorities: [UInt8]? { data["ca.crt"].map { Array($0.utf8) } }
}
