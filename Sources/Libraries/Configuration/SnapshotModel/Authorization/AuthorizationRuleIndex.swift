import Primitives

/// Indexes rules by the most commonly matched attributes, so that the cost of a call does not grow with the number of rules
/// that cannot match it.
///
/// The index selects a superset of the matching rules. A rule that is not selected cannot match, but a selected rule may still
/// have to be evaluated.
public final class AuthorizationRuleIndex: Sendable {
  private let principals: RuleTrie
  private let namespaces: RuleTrie
  private let paths: RuleTrie
  private let methods: RuleTrie
  /// For each rule, whether being selected by the index already proves that it matches.
  private let isConclusive: [Bool]
  /// Whether `paths` ignores letter case and a final slash, as the values that keep requests out do.
  private let isLenient: Bool

  /// The size limit of an index's bit sets, at one bit per rule and value. It fits 10,000 rules with five values each.
  private static let setBytesMax = 64 << 20

  /// Fails if the rules have no indexable values, or too many. Every rule is then evaluated in turn.
  init?(_ rules: [AuthorizationRule], admits: Bool = false) {
    let attributes: [CallAttribute] = [.principal, .namespace, .path, .method]
    // Count distinct values only, because equal values share a bit set.
    let values = attributes.reduce(0) { sum, attribute in
      sum + Set(rules.lazy.flatMap { $0.demanded(attribute) ?? [] }).count
    }
    if rules.isEmpty || values * (rules.count / 8) > Self.setBytesMax { return nil }
    principals = Self.trie(rules, .principal)
    namespaces = Self.trie(rules, .namespace)
    isLenient = !admits
    paths = Self.trie(rules, .path, isLenient: !admits)
    methods = Self.trie(rules, .method)
    isConclusive = rules.map { admits && $0.isFullyIndexed }
    if principals.isEmpty && namespaces.isEmpty && paths.isEmpty && methods.isEmpty { return nil }
  }

  /// Builds the trie of one attribute. A rule that accepts any value is always selected, even if a call lacks the attribute.
  /// A rule with a value that cannot be indexed, such as a suffix, is selected whenever the call has the attribute.
  private static func trie(_ rules: [AuthorizationRule], _ attribute: CallAttribute, isLenient: Bool = false) -> RuleTrie {
    var entries: [RuleTrie.Entry] = []
    var always: [Int] = []
    var missing: [Int] = []
    for (number, rule) in rules.enumerated() {
      guard let values = rule.demanded(attribute) else {
        always.append(number)
        missing.append(number)
        continue
      }
      let starts = values.compactMap(\.start)
      if starts.count < values.count {
        always.append(number)
      } else {
        entries += starts.map { RuleTrie.Entry(text: $0.text, isPrefix: $0.isPrefix, rule: number) }
      }
    }
    return RuleTrie(isLenient ? entries.map(\.lenient) : entries, always: always, missing: missing, ruleCount: rules.count)
  }

  /// The candidate rules for one call: one set from each trie. Initially, those for a call with none of the attributes.
  public struct Selection {
    fileprivate var principals = RuleTrie.missing
    fileprivate var namespaces = RuleTrie.missing
    fileprivate var paths = RuleTrie.missing
    fileprivate var methods = RuleTrie.missing

    public init() {}
  }

  public func select(principal: Span<UInt8>, namespace: Span<UInt8>, in selection: inout Selection) {
    selection.principals = principals.set(for: principal)
    selection.namespaces = namespaces.set(for: namespace)
  }

  public func select(path: Span<UInt8>, method: Span<UInt8>, in selection: inout Selection) {
    selection.paths = isLenient ? paths.set(forLenient: path) : paths.set(for: path)
    // If no rule can match the path, the method cannot change the result.
    if !paths.extent(ofSet: selection.paths).isEmpty { selection.methods = methods.set(for: method) }
  }

  /// Whether any rule matches, as far as the index alone can tell; nil where rules have to be evaluated.
  public func hasMatch(in selection: Selection) -> Bool? {
    guard let rule = first(of: selection, where: { _ in true }) else { return false }
    return isConclusive[rule] ? true : nil
  }

  /// The number of the first selected rule that matches.
  public func first(of selection: Selection, where matches: (Int) -> Bool) -> Int? {
    // Rules are numbered in groups of 64.
    for group in paths.extent(ofSet: selection.paths).clamped(to: principals.extent(ofSet: selection.principals)) {
      var candidateBits = paths.word(group, ofSet: selection.paths) & principals.word(group, ofSet: selection.principals)
      if candidateBits == 0 { continue }
      candidateBits &= namespaces.word(group, ofSet: selection.namespaces) & methods.word(group, ofSet: selection.methods)
      while candidateBits != 0 {
        let number = group * 64 + candidateBits.trailingZeroBitCount
        if matches(number) { return number }
        candidateBits &= candidateBits &- 1
      }
    }
    return nil
  }
}

extension AuthorizationRule {
  /// Whether the rule tests only exact values or prefixes of indexed attributes, each once, with no alternatives that the index
  /// would conflate.
  fileprivate var isFullyIndexed: Bool {
    guard sources.count <= 1, operations.count <= 1 else { return false }
    var unasked: [CallAttribute] = [.principal, .namespace, .path, .method]
    for test in (sources + operations + [conditions]).joined() {
      guard let position = unasked.firstIndex(of: test.attribute), test.none.isEmpty, test.any.allSatisfy(\.isLiteral) else {
        return false
      }
      unasked.remove(at: position)
    }
    return true
  }

  /// The attribute values, one of which a request needs to match this rule; nil if the rule accepts any value.
  fileprivate func demanded(_ attribute: CallAttribute) -> [ValueMatch]? {
    func values(_ tests: [AttributeTest]) -> [ValueMatch]? {
      tests.first { $0.attribute == attribute && !$0.any.isEmpty }?.any
    }
    func union(_ alternatives: [[AttributeTest]]) -> [ValueMatch]? {
      guard !alternatives.isEmpty else { return nil }
      var all: [ValueMatch] = []
      for tests in alternatives {
        guard let some = values(tests) else { return nil }
        all += some
      }
      return all
    }
    return union(sources) ?? union(operations) ?? values(conditions)
  }
}

extension ValueMatch {
  fileprivate var isLiteral: Bool {
    switch self {
    case .exact, .prefix: true
    default: false
    }
  }

  /// The exact text or prefix that every matching value has; nil if there is none to index.
  fileprivate var start: (text: [UInt8], isPrefix: Bool)? {
    switch self {
    case .exact(let text): return (text, false)
    case .prefix(let text): return (text, true)
    case .parts(let parts):
      guard let first = parts.first, !first.isEmpty else { return nil }
      return (first, parts.count > 1)
    case .template(let template):
      guard case .text(let text)? = template.parts.first else { return nil }
      return (text, true)
    case .suffix, .present, .block, .ports: return nil
    }
  }
}
