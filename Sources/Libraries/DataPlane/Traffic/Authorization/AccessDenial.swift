/// Why authorization policies denied a call.
public struct AccessDenial: Sendable, Hashable {
  /// The action of the policies that decided.
  public enum Action: String, Sendable, Hashable {
    /// ALLOW policies exist, and none of their rules matched.
    case allow = "ALLOW"
    case deny = "DENY"
    case custom = "CUSTOM"
  }
  public var action: Action
  public var rule: Authorizer.Origin?
}
