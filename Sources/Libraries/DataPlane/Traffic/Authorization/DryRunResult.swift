/// How the dry-run policies of a workload would have decided on a call.
public struct DryRunResult: Sendable, Hashable {
  /// All policies of one action together, as Envoy's shadow rules decide.
  public struct Verdict: Sendable, Hashable {
    public var isAllowed: Bool
    /// The rule that matched.
    public var rule: Authorizer.Origin?
  }
  /// nil if no dry-run policy with this action was evaluated.
  public internal(set) var deny: Verdict?
  public internal(set) var allow: Verdict?
  /// Whether each policy in `AuthorizationPolicies.dryRun` would have allowed the call. An ALLOW policy has no result if another
  /// one admits the call.
  public internal(set) var policies: [Bool?]
}
