/// A certificate that the cluster has ordered and its key, in PEM.
public struct CertificateFiles: Codable, Sendable {
  public let chain: String
  public let key: String

  public init(chain: String, key: String) {
    self.chain = chain
    self.key = key
  }
}
