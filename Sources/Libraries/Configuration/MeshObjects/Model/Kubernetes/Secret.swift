import Primitives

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
  /// PEM: the CA certificates that verify peers (`ca.crt`, or `cacert`), followed by the revocation lists.
  public var authorities: [UInt8]? { authorities(pairedWith: nil) }
  /// PEM: the revocation lists under `ca.crl` and `crl`.
  var revocationLists: [UInt8] { lists(in: data["ca.crl"]) + lists(in: data["crl"]) }

  /// `authorities`, with the revocation lists of the credential's other Secret too: `NAME` and `NAME-cacert` form a pair.
  package func authorities(pairedWith other: Secret?) -> [UInt8]? {
    (data["ca.crt"] ?? data["cacert"]).map { joined($0, revocationLists + (other?.revocationLists ?? [])) }
  }

  public static let tlsType = "kubernetes.io/tls"
}

/// Plain data (Kubernetes `ConfigMap`); here it carries CA certificates under `ca.crt`, and their revocation lists under `ca.crl`.
public struct ConfigMap: Hashable, Sendable {
  public var data: [String: String]
  public var authorities: [UInt8]? {
    data["ca.crt"].map { joined(Array($0.utf8), lists(in: data["ca.crl"].map { Array($0.utf8) })) }
  }
}

/// The revocation lists of a value. Leaving out an unreadable value would admit revoked peers, so it becomes a damaged list.
private func lists(in value: [UInt8]?) -> [UInt8] {
  guard let value, value.contains(where: { $0 > ASCII.space }) else { return [] }
  let found: [UInt8] = PEMText(value).text(of: .revocationList)
  return found.isEmpty ? Array("-----BEGIN X509 CRL-----\n-----END X509 CRL-----\n".utf8) : found
}

private func joined(_ authorities: [UInt8], _ lists: [UInt8]) -> [UInt8] {
  // The CAs may have been saved in another encoding.
  lists.isEmpty ? authorities : PEMText(authorities).trustText + lists
}
