import SnapshotModel

extension Authorizer {
  /// Asks the dry-run policies, beside the decision that has been made.
  ///
  /// - Parameter decision: by the policies in force. What one of them denies never gets as far as policies that allow.
  public func dryRun(_ facts: PolicyAttributes, _ request: (some RequestView)?, after decision: Decision) -> DryRunResult {
    var result = DryRunResult(policies: Array(repeating: nil, count: policies.dryRun.count))
    let reachesAllow = decision.isAllowed || decision.rule == nil
    withBytes(request) { bytes in
      for (number, policy) in policies.dryRun.enumerated() where policy.action == .deny || reachesAllow {
        let allows = policy.action == .allow
        let rule = RuleEvaluation(facts: facts, request: request, allows: allows).firstMatch(in: policy.rules, bytes)
        if allows {
          if result.allow?.rule == nil { result.allow = DryRunResult.Verdict(isAllowed: rule != nil, rule: rule) }
          if rule != nil { result.policies[number] = true }
        } else {
          if result.deny?.rule == nil { result.deny = DryRunResult.Verdict(isAllowed: rule == nil, rule: rule) }
          result.policies[number] = rule == nil
        }
      }
    }
    // Who is let in by a policy in force stays in when others that allow are added.
    let isLetIn = policies.allow != nil && decision.isAllowed || result.allow?.isAllowed == true
    if !isLetIn, reachesAllow {
      for (number, policy) in policies.dryRun.enumerated() where policy.action == .allow { result.policies[number] = false }
    }
    return result
  }
}
