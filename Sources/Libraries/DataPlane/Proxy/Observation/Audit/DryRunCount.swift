/// How often a dry-run policy would have allowed and denied calls on one node, since that was started or the policy changed.
public struct DryRunCount: Codable, Sendable, Hashable {
  public var namespace: String
  public var name: String
  /// `allow` or `deny`.
  public var action: String
  public var allowed: UInt64 = 0
  public var denied: UInt64 = 0

  public init(namespace: String, name: String, action: String) {
    self.namespace = namespace
    self.name = name
    self.action = action
  }

  mutating func add(_ more: (allowed: UInt64, denied: UInt64)) {
    allowed &+= more.allowed
    denied &+= more.denied
  }
}
