/// The `adopt` command's label for a port that other hosts could not reach, such as `private.mesh-node.io/8081=host`.
public struct PrivatePortLabel: Sendable {
  public static let prefix: String = "private.mesh-node.io/"

  /// The port, or nil if the label covers all of a container's unpublished ports.
  public let port: UInt16?
  public let admitsContainers: Bool

  public static func all(in labels: [String: String]) -> [PrivatePortLabel] {
    labels.filter { $0.key.utf8.starts(with: prefix.utf8) }.sorted { $0.key < $1.key }.map { key, value in
      PrivatePortLabel(port: UInt16(key.dropFirst(prefix.count)), admitsContainers: value == "containers")
    }
  }
}
