/// The `adopt` command's label for ports that other hosts could not reach, such as `private.mesh-node.io/8081=host`.
public struct PrivatePortLabel: Sendable, Hashable {
  public static let prefix: String = "private.mesh-node.io/"
  public static let unpublishedKey: String = "\(prefix)unpublished"

  public let ports: ClosedRange<UInt16>
  public let admitsContainers: Bool

  /// Parses the private-port labels among `labels`.
  ///
  /// - Parameter unpublished: the ports that a label covers if its key names no port.
  public static func all(in labels: [String: String], unpublished: [ClosedRange<UInt16>] = [1...UInt16.max]) -> [Self] {
    labels.filter { $0.key.utf8.starts(with: prefix.utf8) }.sorted { $0.key < $1.key }.flatMap { key, value in
      let ranges = port(in: key).map { [$0...$0] } ?? unpublished
      return ranges.map { PrivatePortLabel(ports: $0, admitsContainers: value == "containers") }
    }
  }

  public static func problem(key: String, value: String) -> String? {
    let isValid = (key == unpublishedKey || port(in: key) != nil) && ["host", "containers"].contains(value)
    guard key.hasPrefix(prefix), !isValid else { return nil }
    return "'\(key)=\(value)' has to name a port or 'unpublished', and 'host' or 'containers'; "
      + "any other name counts as 'unpublished', and any other value as 'host'"
  }

  /// All ports but the given ones.
  public static func ranges(besides ports: Set<UInt16>) -> [ClosedRange<UInt16>] {
    let borders = [0] + ports.sorted().map(Int.init) + [Int(UInt16.max) + 1]
    return zip(borders, borders.dropFirst()).filter { $1 - $0 > 1 }.map { UInt16($0 + 1)...UInt16($1 - 1) }
  }

  private static func port(in key: String) -> UInt16? { UInt16(key.dropFirst(prefix.count)) }
}
