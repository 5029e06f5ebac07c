import Cluster
import Networking
import Primitives

/// A workload's certificate chain, its key and the CA certificates of its trust domain, as PEM.
public struct WorkloadCredentials: Codable, Sendable, Hashable {
  let chain: String
  let key: String
  let authorities: String

  static let chainFile = "cert-chain.pem"
  static let keyFile = "key.pem"
  static let authoritiesFile = "root-cert.pem"
  private static let bytesPerLine = 48

  init(_ identity: WorkloadIdentity, authorities: [Certificate]) {
    chain = identity.chain.flatMap(\.pem).decoded
    self.authorities = authorities.flatMap(\.pem).decoded
    let der = identity.key.pkcs8
    let lines = stride(from: 0, to: der.count, by: Self.bytesPerLine).map { start -> String in
      Base64.encode(Array(der[start...].prefix(Self.bytesPerLine)))
    }
    key = "-----BEGIN PRIVATE KEY-----\n\(lines.joined(separator: "\n"))\n-----END PRIVATE KEY-----\n"
  }

  /// The PEM contents, keyed by the file names in gRPC's bootstrap file.
  public var files: [String: String] { [Self.chainFile: chain, Self.keyFile: key, Self.authoritiesFile: authorities] }
}
