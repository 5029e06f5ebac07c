import Primitives
import SnapshotModel

/// A limit that matches a descriptor, with the key under which its requests are counted.
public struct RateLimitMatch: Sendable, Hashable {
  public var limit: RateLimit
  /// The budget's key, unique across the mesh.
  public var budget: [UInt8]

  /// The bytes with which all budgets of a domain begin.
  public static func budgetPrefix(ofDomain name: String) -> [UInt8] { RateLimitDomain.Budget(name).prefix }
}

extension RateLimitDomain {
  /// The limits for the descriptors of one request, in their order; nil where there is none.
  public func limits(for descriptors: [RateLimitDescriptor]) -> [RateLimitMatch?] {
    var found = descriptors.map(limit)
    let replaced = Set(found.flatMap { $0?.limit.replaces ?? [] })
    for index in found.indices {
      guard let limit = found[index]?.limit else { continue }
      if limit.requests == nil || replaced.contains(limit.name) { found[index] = nil }
    }
    return found
  }

  /// Matches each descriptor entry by exact value, then by the first wildcard, then by key alone. Only the last entry's limit
  /// applies.
  private func limit(for descriptor: RateLimitDescriptor) -> RateLimitMatch? {
    var level = root
    var budget = Budget(name)
    for (index, entry) in descriptor.entries.enumerated() {
      let rule: Rule
      var counted = entry.value
      if let exact = level.exact[entry] {
        rule = exact
      } else if let wildcard = level.wildcards.first(where: { $0.key == entry.key && $0.covers(entry.value) }) {
        rule = wildcard.rule
        if wildcard.isShared { counted = Array(wildcard.parts.joined(separator: CollectionOfOne(ASCII.asterisk))) }
      } else if let other = level.others[entry.key] {
        rule = other
      } else {
        return nil
      }
      budget.append(entry.key)
      budget.append(counted)
      if index == descriptor.entries.count - 1 { return rule.limit.map { RateLimitMatch(limit: $0, budget: budget.bytes($0)) } }
      level = rule.next
    }
    return nil
  }

  /// Builds a budget key. Each part is length-prefixed, so that the encoding is unambiguous.
  fileprivate struct Budget {
    private var bytes: [UInt8] = []
    var prefix: [UInt8] { bytes }
    init(_ domain: String) { append(Array(domain.utf8)) }
    mutating func append(_ part: [UInt8]) {
      let part = part.prefix(RateLimitLimits.countedBytesMax)
      bytes += [UInt8(truncatingIfNeeded: part.count >> 8), UInt8(truncatingIfNeeded: part.count)]
      bytes += part
    }
    func bytes(_ limit: RateLimit) -> [UInt8] { bytes + Array(limit.unit.rawValue.utf8) }
  }
}

extension RateLimitDomain.Level.Wildcard {
  /// Whether the value has the parts one after another, with anything between them.
  func covers(_ value: [UInt8]) -> Bool {
    guard let first = parts.first, let last = parts.last, parts.count > 1 else { return false }
    guard value.count >= first.count + last.count, value.starts(with: first), value.suffix(last.count).elementsEqual(last)
    else { return false }
    var rest = value[first.count..<(value.count - last.count)]
    for part in parts[1..<(parts.count - 1)] where !part.isEmpty {
      guard let found = rest.firstRange(of: part) else { return false }
      rest = rest[found.upperBound...]
    }
    return true
  }
}
