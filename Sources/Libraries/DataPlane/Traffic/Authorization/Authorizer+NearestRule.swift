import Primitives
import SnapshotModel

/// A rule that would have let a call pass, had it been a little different.
public struct NearestRule: Hashable, Sendable {
  public let rule: AuthorizationRule.Origin
  /// The rule's conditions that the call fails, in rule order.
  public let missing: [AttributeTest]

  /// Conditions on the caller weigh more, since they are harder to change than those on the request.
  fileprivate var distance: Int { missing.reduce(0) { $0 + ($1.attribute.isOfCaller ? 5 : 4) } }
}

extension CallAttribute {
  fileprivate var isOfCaller: Bool {
    switch self {
    case .principal, .trustDomain, .namespace, .serviceAccount, .sourceAddress, .remoteAddress: true
    default: false
    }
  }
}

extension Authorizer {
  /// For a call that no ALLOW rule matches, the rules that come closest to matching, nearest first.
  public func nearestRules(_ facts: PolicyAttributes, _ request: (some RequestView)?) -> [NearestRule] {
    let evaluation = RuleEvaluation(facts: facts, request: request, allows: true, reading: refusedReading(facts, request))
    let all = withBytes(request) { bytes in
      let lists = policies.allowAtServices + [policies.allow].compactMap { $0 }
      let refusing = lists.first { evaluation.firstMatch(in: $0, bytes) == nil }
      return (refusing?.rules ?? []).map { NearestRule(rule: $0.origin, missing: evaluation.missing(of: $0, bytes)) }
    }
    let sorted = all.enumerated().sorted { a, b in
      (a.element.distance, a.offset) < (b.element.distance, b.offset)
    }
    return sorted.prefix(TrafficLimits.nearestRulesMax).map(\.element)
  }
}

extension RuleEvaluation {
  /// The fewest tests that would have to hold as well for the rule to match.
  fileprivate func missing(of rule: AuthorizationRule, _ bytes: Span<UInt8>) -> [AttributeTest] {
    func fewest(_ alternatives: [[AttributeTest]]) -> [AttributeTest] {
      var best: [AttributeTest]?
      for tests in alternatives {
        let failed = failed(tests, bytes)
        if failed.count < (best?.count ?? .max) { best = failed }
      }
      return best ?? []
    }
    return fewest(rule.sources) + fewest(rule.operations) + failed(rule.conditions, bytes)
  }

  /// The tests that fail, with required and excluded values reported separately.
  private func failed(_ tests: [AttributeTest], _ bytes: Span<UInt8>) -> [AttributeTest] {
    var failed: [AttributeTest] = []
    for test in tests {
      if !test.any.isEmpty, !holds(AttributeTest(test.attribute, any: test.any), bytes) {
        failed.append(AttributeTest(test.attribute, any: test.any))
      }
      if !test.none.isEmpty, !holds(AttributeTest(test.attribute, any: [], none: test.none), bytes) {
        failed.append(AttributeTest(test.attribute, any: [], none: test.none))
      }
    }
    return failed
  }
}
