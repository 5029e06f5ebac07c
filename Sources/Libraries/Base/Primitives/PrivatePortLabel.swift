/// The `adopt` command's label for ports that other hosts could not reach, such as `private.mesh-node.io/8081=host`.
public struct PrivatePortLabel: Sendable, Hashable {
  public static let prefix: String = "private.mesh-node.io/"
  /// The label whose ports a container's follower fills in at each start.
  public static let unpublishedKey: String = "\(prefix)unpublished"

  /// A label that names neither a port nor a range covers all ports.
  public let ports: ClosedRange<UInt16>
  public let admitsContainers: Bool

  public static func all(in labels: [String: String]) -> [PrivatePortLabel] {
    labels.filter { $0.key.utf8.starts(with: prefix.utf8) }.sorted { $0.key < $1.key }.map { key, value in
      PrivatePortLabel(ports: range(key.dropFirst(prefix.count)) ?? .min ... .max, admitsContainers: value == "containers")
    }
  }

  /// The keys of the labels that cover every port but the given ones.
  public static func keys(besides reachable: Set<UInt16>) -> [String] {
    let borders = [0] + reachable.sorted().map(Int.init) + [Int(UInt16.max) + 1]
    return zip(borders, borders.dropFirst()).filter { $1 - $0 > 1 }.map { "\(prefix)\($0 + 1)-\($1 - 1)" }
  }

  private static func range(_ text: Substring) -> ClosedRange<UInt16>? {
    let bounds = text.split(separator: "-", maxSplits: 1, omittingEmptySubsequences: false)
    guard let first = UInt16(bounds[0]), let last = UInt16(bounds[bounds.count - 1]), first <= last else { return nil }
    return first...last
  }
}
