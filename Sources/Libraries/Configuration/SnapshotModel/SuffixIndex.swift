import Primitives

/// Indexes wildcard hosts by suffix. Lookup cost depends on the number of distinct suffix lengths, not of entries.
public struct SuffixIndex: Sendable {
  /// Keys in lower case; `*` has the empty key.
  private let values: ByteTable<Int>
  /// Longest first; the bare `*` is not among them.
  private let lengths: [Length]
  private let everything: Int?

  private struct Length: Sendable {
    let count: Int
    /// Whether all suffixes of this length begin with a dot.
    let isDotted: Bool
  }

  /// - Parameter suffixes: suffixes such as `.example.com`, or an empty one for `*`. If a suffix is repeated, its first value counts.
  public init(_ suffixes: [(suffix: [UInt8], value: Int)]) {
    values = ByteTable(suffixes.map { (key: $0.suffix, value: $0.value) })
    everything = suffixes.first { $0.suffix.isEmpty }?.value
    var dotted: [Int: Bool] = [:]
    for (suffix, _) in suffixes where !suffix.isEmpty {
      dotted[suffix.count] = (dotted[suffix.count] ?? true) && suffix[0] == ASCII.dot
    }
    lengths = dotted.keys.sorted(by: >).map { Length(count: $0, isDotted: dotted[$0] ?? false) }
  }

  /// The value for the longest suffix that matches `host` without being all of it.
  public func value(for host: Span<UInt8>) -> Int? {
    var lookups = 0
    return value(for: host, lookups: &lookups)
  }

  /// - Parameter lookups: counts the keys that were compared.
  func value(for host: Span<UInt8>, lookups: inout Int) -> Int? {
    for length in lengths where length.count < host.count {
      let start = host.count - length.count
      if length.isDotted && host[start] != ASCII.dot { continue }
      lookups += 1
      if let value = values[host.extracting(start..<host.count)] { return value }
    }
    return everything
  }
}

/// A set of host names and wildcards, with lookup that needs no scan.
public struct HostSet: Sendable {
  private let exact: ByteTable<Bool>
  private let suffixes: SuffixIndex
  public let isEmpty: Bool

  /// The most specific pattern decides membership. On a tie, `patterns` wins over `others`.
  ///
  /// - Parameter patterns: in lower case; `*.example.com` stands for what ends in `.example.com`, `*` for everything.
  public init(_ patterns: [String], except others: [String] = []) {
    let members = Set(patterns)
    let all = members.union(others).sorted()
    exact = ByteTable(all.filter { !$0.hasPrefix("*") }.map { (key: Array($0.utf8), value: members.contains($0)) })
    // A `SuffixIndex` stores numbers: 1 stands for a member, and 0 for an exception.
    suffixes = SuffixIndex(
      all.filter { $0.hasPrefix("*") }.map { (suffix: Array($0.utf8.dropFirst()), value: members.contains($0) ? 1 : 0) })
    isEmpty = patterns.isEmpty
  }

  public func contains(_ host: Span<UInt8>) -> Bool { exact[host] ?? (suffixes.value(for: host) == 1) }

  /// Whether the set contains the name. A wildcard argument is treated as a name whose first label is `*`.
  public func covers(_ name: String) -> Bool {
    let bytes = Array(name.utf8)
    return contains(bytes.span)
  }
}
