import MeshObjects
import Primitives

/// Values by host name or wildcard. The most specific pattern that covers a name is found without looking at the others.
struct HostIndex<Value: Sendable>: Sendable {
  private var exact: [String: Value] = [:]
  /// By the whole pattern, `*` or `*.example.com`.
  private var wildcards: [String: Value] = [:]

  subscript(pattern: String) -> Value? {
    get { pattern.utf8.first == ASCII.asterisk ? wildcards[pattern] : exact[pattern] }
    set { if pattern.utf8.first == ASCII.asterisk { wildcards[pattern] = newValue } else { exact[pattern] = newValue } }
  }

  /// Values of all patterns that cover `host`, the most specific first, until `body` has an answer.
  func first<Answer>(covering host: String, _ body: (Value) -> Answer?) -> Answer? {
    if let value = exact[host], let answer = body(value) { return answer }
    if wildcards.isEmpty { return nil }
    for pattern in HostName.wildcards(covering: host) {
      if let value = wildcards[pattern], let answer = body(value) { return answer }
    }
    return nil
  }

  /// Returns all patterns not in `known`: exact names first, then wildcards from most to least specific.
  func patterns(besides known: Set<String>) -> [String] {
    exact.keys.filter { !known.contains($0) }.sorted()
      + wildcards.keys.filter { !known.contains($0) }.sorted(by: HostName.isMoreSpecific)
  }
  var isEmpty: Bool { exact.isEmpty && wildcards.isEmpty }
  var hasWildcards: Bool { !wildcards.isEmpty }
}
