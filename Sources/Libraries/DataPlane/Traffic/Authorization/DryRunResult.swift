/// How the dry-run policies of a workload would have decided on a call.
public struct DryRunResult: Sendable, Hashable {
  /// All policies of one action together, as Envoy's shadow rules decide.
  public struct Verdict: Sendable, Hashable {
    public var isAllowed: Bool
    /// The rule that matched.
    public var rule: Authorizer.Origin?
  }
  /// nil where no such policy was asked.
  public internal(set) var deny: Verdict?
  public internal(set) var allow: Verdict?
  /// Whether the call would have been allowed, by the numbers of `AuthorizationPolicies.dryRun`. One that allows has no say where another
  /// one lets the call in.
  public internal(set) var policies: [Bool?]
}
