/// Labels by which a node publishes the container engine's state.
public enum ContainerLabels {
  /// Marks a container that listens but is not reported healthy. It gets calls if its service has no healthy endpoint.
  public static let lastResort: String = "mesh-node.io/last-resort"
  /// Marks a service whose container is being replaced, so that requests wait for a new endpoint.
  public static let replacement: String = "mesh-node.io/replacement"
  /// How long requests wait for the replacement container. Docker gives a container ten seconds to stop.
  public static let replacementWait: Duration = .seconds(30)
  private static let aliasPrefix: String = "alias.mesh-node.io/"

  /// The label key for an alias of the container's service within its project.
  public static func key(ofAlias name: String) -> String { aliasPrefix + name }

  public static func aliases(in labels: [String: String]) -> [String] {
    labels.keys.filter { $0.hasPrefix(aliasPrefix) }.map { String($0.dropFirst(aliasPrefix.count)) }
  }
}
