import Primitives

/// Labels as kubectl's `-l` selects them: `a=b,c!=d,e,!f,g in (x,y),h notin (z)`.
public struct LabelQuery: Sendable {
  public struct SyntaxError: Error { public let reason: String }

  private var requirements: [LabelRequirement] = []

  public init(parsing text: String) throws(SyntaxError) {
    for part in Self.parts(text) { requirements.append(try Self.requirement(part)) }
  }

  public var isEmpty: Bool { requirements.isEmpty }

  /// The label keys that the query tests.
  public var keys: [String] { requirements.map(\.key) }

  public func matches(_ labels: [String: String]) -> Bool { requirements.allSatisfy { $0.matches(labels) } }

  /// Splits the text at commas outside parentheses.
  private static func parts(_ text: String) -> [String] {
    var parts: [String] = []
    var current = ""
    var depth = 0
    for character in text {
      if character == "(" { depth += 1 }
      if character == ")" { depth -= 1 }
      if character == ",", depth == 0 {
        parts.append(current)
        current = ""
      } else {
        current.append(character)
      }
    }
    return (parts + [current]).map(trimmed).filter { !$0.isEmpty }
  }

  private static func requirement(_ part: String) throws(SyntaxError) -> LabelRequirement {
    for (word, isIn) in [(" notin ", false), (" in ", true)] {
      guard let range = part.firstRange(of: word) else { continue }
      let list = trimmed(String(part[range.upperBound...]))
      guard list.hasPrefix("("), list.hasSuffix(")") else {
        throw SyntaxError(reason: "'\(part)' needs values in brackets: (a,b)")
      }
      let values = list.dropFirst().dropLast().split(separator: ",").map { trimmed(String($0)) }
      let key = trimmed(String(part[..<range.lowerBound]))
      return LabelRequirement(key: key, operation: isIn ? .isIn : .isNotIn, values: values)
    }
    for (sign, isIn) in [("!=", false), ("==", true), ("=", true)] {
      guard let range = part.firstRange(of: sign) else { continue }
      let key = trimmed(String(part[..<range.lowerBound]))
      let value = trimmed(String(part[range.upperBound...]))
      guard !key.isEmpty else { throw SyntaxError(reason: "'\(part)' names no label") }
      return LabelRequirement(key: key, operation: isIn ? .isIn : .isNotIn, values: [value])
    }
    guard part.hasPrefix("!") else { return LabelRequirement(key: part, operation: .exists) }
    return LabelRequirement(key: trimmed(String(part.dropFirst())), operation: .doesNotExist)
  }

  private static func trimmed(_ text: String) -> String { String(text.trimming { $0 == " " }) }
}
