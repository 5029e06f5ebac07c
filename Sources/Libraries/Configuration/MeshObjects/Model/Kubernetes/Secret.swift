/// Certificates and keys for TLS (Kubernetes `Secret` and `ConfigMap`).
///
/// The values exist in memory only: what is stored is sealed, and what is printed says that something is there.
public struct Secret: Hashable, Sendable {
  public var type: String
  /// Decoded values by key; empty in a Secret that was read without its seal's key.
  public var data: [String: [UInt8]]
  /// The values are not here: it was stored sealed and has not been opened, or it is an export, where they are left out.
  public var isSealed: Bool

  /// PEM: the server's or client's certificate chain (`tls.crt`, or `cert` of the generic form).
  public var certificateChain: [UInt8]? { data["tls.crt"] ?? data["cert"] }
  /// PEM: the private key (`tls.key`, or `key`).
  public var privateKey: [UInt8]? { data["tls.key"] ?? data["key"] }
  /// PEM: authorities that peers are verified with (`ca.crt`, or `cacert`).
  public var authorities: [UInt8]? { data["ca.crt"] ?? data["cacert"] }

  public static let tlsType = "kubernetes.io/tls"
}

/// Plain data (Kubernetes `ConfigMap`); here it carries authorities under `ca.crt`.
public struct ConfigMap: Hashable, Sendable {
  public var data: [String: String]
  public var authorities: [UInt8]? { data["ca.crt"].map { Array($0.utf8) } }
}
