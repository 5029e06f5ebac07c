/// A parameter of queries that holds API keys. Logs and traces get its name, but not its value.
public struct SecretParameter: Sendable, Hashable {
  public let name: [UInt8]
  /// Set if a team defines the parameter, which then applies only to that team's routes and workloads.
  public let namespace: String?

  public init(name: [UInt8], namespace: String?) {
    self.name = name
    self.namespace = namespace
  }
}
