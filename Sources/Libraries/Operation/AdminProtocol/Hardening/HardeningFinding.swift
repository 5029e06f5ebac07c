/// One difference between a node as it runs now and the same node in a hardened cluster.
public struct HardeningFinding: Codable, Sendable, Hashable {
  public enum Effect: String, Codable, Sendable {
    /// Hardening will break something that works today, unless the remedy is applied first.
    case stops
    /// Hardening will close a security gap without affecting any existing workload or object.
    case closes
    /// A security gap remains after hardening, until the remedy is applied.
    case remains
  }

  public var effect: Effect
  /// The workload, object or setting, such as `workload shop/reviews` or `DestinationRule shop/db`.
  public var subject: String
  /// One clause without a full stop. Equal findings of several nodes are shown once, so it names no node.
  public var reason: String
  /// A command, or a key of the cluster file, that can be pasted.
  public var remedy: String?
  /// Filled in when the findings of all nodes are joined.
  public var nodes: [String] = []

  public init(_ effect: Effect, subject: String, reason: String, remedy: String? = nil) {
    self.effect = effect
    self.subject = subject
    self.reason = reason
    self.remedy = remedy
  }
}
