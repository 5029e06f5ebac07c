/// What authorization policies refuse a call by.
public struct AccessDenial: Sendable, Hashable {
  /// Of the policies that decided.
  public enum Action: String, Sendable, Hashable {
    /// Some say who is allowed, and no rule of theirs matched.
    case allow = "ALLOW"
    case deny = "DENY"
    case custom = "CUSTOM"
  }
  public var action: Action
  public var rule: Authorizer.Origin?
}
