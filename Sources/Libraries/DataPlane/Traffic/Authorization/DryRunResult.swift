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

  /// Adds the result for another reading of the path. A refusal in any reading counts.
  mutating func addRefusals(of other: DryRunResult) {
    if deny?.isAllowed == true, other.deny?.isAllowed == false { deny = other.deny }
    if allow?.isAllowed == true, other.allow?.isAllowed == false { allow = other.allow }
    policies = zip(policies, other.policies).map { $1 == false ? false : $0 ?? $1 }
  }
}
