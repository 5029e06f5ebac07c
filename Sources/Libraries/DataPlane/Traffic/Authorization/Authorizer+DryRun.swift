import SnapshotModel

extension Authorizer {
  /// Evaluates the dry-run policies alongside the real decision.
  ///
  /// - Parameter decision: the decision of the enforced policies. If a DENY rule has refused the call, no ALLOW policy is evaluated.
  public func dryRun(_ facts: PolicyAttributes, _ request: (some RequestView)?, after decision: Decision) -> DryRunResult {
    let reachesAllow = decision.isAllowed || decision.rule == nil
    let others: [PathReading] = PathReading.others(of: request)
    func result(as reading: PathReading?) -> DryRunResult {
      // An enforced policy may admit one reading, and a dry-run policy the other.
      let isAllowed: Bool = decision.isAllowed || (!others.isEmpty && evaluate(facts, request, as: reading).isAllowed)
      return dryRun(facts, request, as: reading, reachesAllow: reachesAllow, isAllowed: isAllowed)
    }
    return others.reduce(into: result(as: nil)) { $0.addRefusals(of: result(as: $1)) }
  }

  private func dryRun(
    _ facts: PolicyAttributes, _ request: (some RequestView)?, as reading: PathReading?, reachesAllow: Bool, isAllowed: Bool
  ) -> DryRunResult {
    var result = DryRunResult(policies: Array(repeating: nil, count: policies.dryRun.count))
    withBytes(request) { bytes in
      for (number, policy) in policies.dryRun.enumerated() where policy.action == .deny || reachesAllow {
        let allows = policy.action == .allow
        let rule = RuleEvaluation(facts: facts, request: request, allows: allows, reading: reading).firstMatch(
          in: policy.rules, bytes)
        if allows {
          if result.allow?.rule == nil { result.allow = DryRunResult.Verdict(isAllowed: rule != nil, rule: rule) }
          if rule != nil { result.policies[number] = true }
        } else {
          if result.deny?.rule == nil { result.deny = DryRunResult.Verdict(isAllowed: rule == nil, rule: rule) }
          result.policies[number] = rule == nil
        }
      }
    }
    // Adding ALLOW policies cannot shut out a caller that an enforced ALLOW policy already admits.
    let isAllowedByEnforced = policies.allow != nil && isAllowed
    let isLetIn = isAllowedByEnforced || result.allow?.isAllowed == true
    if !isLetIn, reachesAllow {
      for (number, policy) in policies.dryRun.enumerated() where policy.action == .allow { result.policies[number] = false }
    }
    return result
  }
}
