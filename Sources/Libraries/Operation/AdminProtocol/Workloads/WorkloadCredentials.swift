/// A workload's certificate chain, its key and the CA certificates of its trust domain, as PEM.
public struct WorkloadCredentials: Codable, Sendable, Hashable {
  public let chain: String
  public let key: String
  public let authorities: String

  public init(chain: String, key: String, authorities: String) {
    self.chain = chain
    self.key = key
    self.authorities = authorities
  }

  public static let chainFile = "cert-chain.pem"
  public static let keyFile = "key.pem"
  public static let authoritiesFile = "root-cert.pem"

  /// The PEM contents, keyed by the file names in gRPC's bootstrap file.
  public var files: [String: String] { [Self.chainFile: chain, Self.keyFile: key, Self.authoritiesFile: authorities] }
}
