import Primitives
import SnapshotModel

extension VerifiedClaims {
  func claim(_ names: some Collection<String>, matches values: [ValueMatch]) -> Bool {
    claim(names) { text in
      for value in values where value.matches(text) { return true }
      return false
    }
  }

  /// Whether a claim, or any of its items if it is a list, satisfies the predicate.
  func claim(_ names: some Collection<String>, _ isMeant: (Span<UInt8>) -> Bool) -> Bool {
    var claim = claims
    for name in names {
      guard let member = claim[name] else { return false }
      claim = member
    }
    switch claim {
    case .string(let text):
      if names.count == 1, let name = names.first, spaceDelimited.contains(name) {
        return text.utf8.split(separator: ASCII.space).contains { isMeant(Array($0).span) }
      }
      return isMeant(Array(text.utf8).span)
    case .array(let items): return items.contains { $0.scalarText.map { isMeant(Array($0.utf8).span) } ?? false }
    default: return claim.scalarText.map { isMeant(Array($0.utf8).span) } ?? false
    }
  }
}

extension JSONValue {
  /// A string, or a number or boolean as the token writes it. Policies and routes can name values only as text.
  var scalarText: String? {
    switch self {
    case .string(let text), .number(let text): text
    case .bool(let flag): flag ? "true" : "false"
    case .null, .array, .object: nil
    }
  }
}
