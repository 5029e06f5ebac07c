import Primitives

/// A label by which `adopt` marks a port that no other host reached, such as `private.mesh-node.io/8081=host`.
public struct PrivatePortLabel: Sendable {
  private static let prefix: String = "private.mesh-node.io/"

  /// Nil for all ports that a container does not publish.
  public let port: UInt16?
  public let admitsContainers: Bool

  public static func all(in labels: [String: String]) -> [PrivatePortLabel] {
    labels.filter { $0.key.utf8.starts(with: prefix.utf8) }.sorted { $0.key < $1.key }.map { key, value in
      PrivatePortLabel(port: UInt16(key.dropFirst(prefix.count)), admitsContainers: value == "containers")
    }
  }
}
