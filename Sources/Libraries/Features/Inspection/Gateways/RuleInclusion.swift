import Primitives
import SnapshotModel
import Traffic

// Compares authorization rules by the calls that they match. Where it cannot tell, it says that one is not within the other.

extension AuthorizationRule {
  /// Simplifies the rule by removing conditions with a known outcome. Returns nil if it can then never match.
  func given(_ outcome: (AttributeTest) -> Bool?) -> AuthorizationRule? {
    func remaining(_ tests: [AttributeTest]) -> [AttributeTest]? {
      tests.contains { outcome($0) == false } ? nil : tests.filter { outcome($0) == nil }
    }
    // Operations are alternatives. An empty list of them matches every call, and so does an operation without tests.
    let possible = operations.compactMap(remaining)
    let hasLostAllOperations: Bool = possible.isEmpty && !operations.isEmpty
    guard let conditions = remaining(conditions), !hasLostAllOperations else { return nil }
    return AuthorizationRule(
      sources: sources, operations: possible.contains([]) ? [] : possible, conditions: conditions, origin: origin)
  }

  /// Whether the rule applies only to users whom an identity provider has logged in.
  var isListOfUsers: Bool {
    conditions.contains { $0.attribute == .requestPrincipal && $0.any == [.present] && !$0.none.isEmpty }
  }

  /// The rule with `prefix` put before its `paths` or, if `onlyExceptions`, before its `notPaths` instead.
  func mounted(at prefix: [UInt8], onlyExceptions: Bool = false) -> AuthorizationRule {
    func mounted(_ value: ValueMatch) -> ValueMatch {
      switch value {
      case .exact(let path) where path.starts(with: prefix), .prefix(let path) where path.starts(with: prefix): value
      case .exact(let path): .exact(prefix + path)
      case .prefix(let path): .prefix(prefix + path)
      case .template(let template): .template(PathTemplate(parts: [.text(prefix)] + template.parts, tail: template.tail))
      default: value
      }
    }
    var rule = self
    rule.operations = operations.map { tests in
      tests.map { test in
        guard test.attribute == .path else { return test }
        return onlyExceptions
          ? AttributeTest(.path, any: test.any, none: test.none.map(mounted))
          : AttributeTest(.path, any: test.any.map(mounted), none: test.none)
      }
    }
    return rule
  }

  var policyName: String { "AuthorizationPolicy \(origin.namespace)/\(origin.policy)" }

  /// The paths to which the rule is confined; empty if it can match any.
  var writtenPaths: [String] {
    let byOperation = operations.map { tests in tests.filter { $0.attribute == .path }.flatMap(\.any) }
    return byOperation.contains(where: \.isEmpty) ? [] : byOperation.joined().map(\.description)
  }

  var matchesEverything: Bool { sources.isEmpty && operations.isEmpty && conditions.isEmpty }

  /// Whether the other rule matches every call that this one matches.
  func isWithin(_ other: AuthorizationRule) -> Bool {
    func implies(_ tests: [AttributeTest], _ others: [AttributeTest]) -> Bool {
      others.allSatisfy { wider in tests.contains { $0.isWithin(wider) } }
    }
    func implies(anyOf own: [[AttributeTest]], _ others: [[AttributeTest]]) -> Bool {
      if others.isEmpty { return true }
      return !own.isEmpty && Set(own).subtracting(others).allSatisfy { tests in others.contains { implies(tests, $0) } }
    }
    return implies(conditions, other.conditions) && implies(anyOf: sources, other.sources)
      && implies(anyOf: operations, other.operations)
  }
}

extension AttributeTest {
  func holds(where matches: (ValueMatch) -> Bool) -> Bool {
    (any.isEmpty || any.contains(where: matches)) && !none.contains(where: matches)
  }

  fileprivate func isWithin(_ other: AttributeTest) -> Bool {
    func includes(_ wider: [ValueMatch], _ values: [ValueMatch]) -> Bool {
      Set(values).subtracting(wider).allSatisfy { value in wider.contains(where: value.isWithin) }
    }
    guard attribute == other.attribute else { return false }
    let acceptsNoMore = other.any.isEmpty || (!any.isEmpty && includes(other.any, any))
    return acceptsNoMore && includes(none, other.none)
  }
}

extension ValueMatch {
  fileprivate func isWithin(_ other: ValueMatch) -> Bool {
    switch (self, other) {
    case (_, .present): true
    case (.block(let own), .block(let wider)): wider.bits <= own.bits && wider.contains(own.address)
    case (.exact(let text), _), (.prefix(let text), .prefix), (.suffix(let text), .suffix): other.matches(text.span)
    default: false
    }
  }
}
