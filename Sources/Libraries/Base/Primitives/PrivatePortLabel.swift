/// The label of `attach` for ports that other hosts could not reach, such as `private.mesh-node.io/8081=host`.
public struct PrivatePortLabel: Sendable, Hashable {
  public static let prefix: String = "private.mesh-node.io/"
  public static let unpublishedKey: String = "\(prefix)unpublished"
  /// Followed by a port that another host could reach.
  public static let openPrefix: String = "mesh-node.io/open-port-"
  /// Covers the ports that have no label of their own. It lacks `prefix`, with which 0.6.0 would close the open ports too.
  public static let othersKey: String = "mesh-node.io/other-ports-private"

  public let ports: ClosedRange<UInt16>
  public let admitsContainers: Bool
  /// True for ports that were not tried. They may be open for replication, as the port of Galera's transfers is at times.
  public let admitsReplicas: Bool

  public static func value(admitsContainers: Bool) -> String { admitsContainers ? "containers" : "host" }

  /// Whether a label, as its key or as `KEY=VALUE`, says which ports are private.
  public static func isAboutPorts(_ label: some StringProtocol) -> Bool {
    [prefix, openPrefix, othersKey].contains { label.utf8.starts(with: $0.utf8) }
  }

  /// Parses the private-port labels among `labels`.
  ///
  /// - Parameter unpublished: the ports that a label covers if its key names no port.
  public static func all(in labels: [String: String], unpublished: [ClosedRange<UInt16>] = [1...UInt16.max]) -> [Self] {
    let own = labels.filter { $0.key.utf8.starts(with: prefix.utf8) }.sorted { $0.key < $1.key }
    let found: [Self] = own.flatMap { key, value in
      let ranges = port(in: key).map { [$0...$0] } ?? unpublished
      return ranges.map { PrivatePortLabel(ports: $0, admitsContainers: value == "containers", admitsReplicas: false) }
    }
    guard let value = labels[othersKey] else { return found }
    let others = ranges(besides: openPorts(in: labels).union(own.compactMap { port(in: $0.key) }))
    return found + others.map { PrivatePortLabel(ports: $0, admitsContainers: value == "containers", admitsReplicas: true) }
  }

  public static func openPorts(in labels: [String: String]) -> Set<UInt16> {
    Set(labels.keys.filter { $0.hasPrefix(openPrefix) }.compactMap { UInt16($0.dropFirst(openPrefix.count)) })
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
