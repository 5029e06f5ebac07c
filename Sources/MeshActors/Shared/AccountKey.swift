import Primitives

/// Names the identity of a service account.
public struct AccountKey: Hashable, Comparable, Sendable, CustomStringConvertible {
  public let namespace: DNSLabel
  public let serviceAccount: DNSLabel
  public static func < (a: AccountKey, b: AccountKey) -> Bool {
    (a.namespace, a.serviceAccount) < (b.namespace, b.serviceAccount)
  }
  public var description: String { "\(namespace)/\(serviceAccount)" }
}
