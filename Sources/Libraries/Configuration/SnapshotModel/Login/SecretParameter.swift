/// A parameter of queries that holds API keys. Logs and traces get its name, but not its value.
public struct SecretParameter: Sendable, Hashable {
  public let name: [UInt8]
  /// Set for a team's, which counts only on its routes and at its workloads.
  public let namespace: String?

  public init(name: [UInt8], namespace: String?) {
    self.name = name
    self.namespace = namespace
  }
}
