import SnapshotModel

extension AuthorizationPolicies {
  /// The ALLOW and DENY rules without the conditions that cannot be evaluated.
  ///
  /// - Parameter isWide: true assumes that every unknown condition favours the call, and false that none does.
  package func known(but isUnknown: (AttributeTest) -> Bool, isWide: Bool) -> AuthorizationPolicies {
    func known(_ rules: AuthorizationRules, isMet: Bool) -> AuthorizationRules {
      AuthorizationRules(rules.rules.compactMap { $0.known(but: isUnknown, isMet: isMet) })
    }
    var policies = AuthorizationPolicies()
    policies.deny = deny.map { known($0, isMet: !isWide) }
    policies.allow = allow.map { known($0, isMet: isWide) }
    policies.allowAtServices = allowAtServices.map { known($0, isMet: isWide) }
    return policies
  }
}

extension AuthorizationRule {
  /// Nil where the rule cannot match.
  fileprivate func known(but isUnknown: (AttributeTest) -> Bool, isMet: Bool) -> AuthorizationRule? {
    func known(_ tests: [AttributeTest]) -> [AttributeTest]? {
      let left = tests.filter { !isUnknown($0) }
      return isMet || left.count == tests.count ? left : nil
    }
    let from = sources.compactMap(known)
    let to = operations.compactMap(known)
    guard let conditions = known(conditions), from.isEmpty == sources.isEmpty, to.isEmpty == operations.isEmpty else {
      return nil
    }
    return AuthorizationRule(sources: from, operations: to, conditions: conditions, origin: origin)
  }
}
