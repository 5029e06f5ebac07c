import Primitives

/// The hosts of a listener that `expose` has published. There the gateway believes no client's forwarded headers.
public struct ExposedHosts: Sendable {
  private let exact: ByteTable<Bool>
  /// 1 for an exposed wildcard.
  private let suffixes: SuffixIndex

  /// The most specific pattern decides, and of two equal ones the exposed one.
  ///
  /// - Parameter others: the hosts of the listener's other Gateways.
  public init(_ exposed: [String], beside others: [String]) {
    let own: Set<String> = Set(exposed)
    let all: [String] = own.union(others).sorted()
    exact = ByteTable(all.filter { !$0.hasPrefix("*") }.map { (key: Array($0.utf8), value: own.contains($0)) })
    suffixes = SuffixIndex(
      all.filter { $0.hasPrefix("*") }.map { (suffix: Array($0.utf8.dropFirst()), value: own.contains($0) ? 1 : 0) })
  }

  public func contains(_ host: Span<UInt8>) -> Bool { exact[host] ?? (suffixes.value(for: host) == 1) }
}
