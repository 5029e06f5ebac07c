/// The labels by which a container's node passes on what the engine knows. Earlier versions take them for any label.
public enum ContainerLabels {
  /// The engine does not call it healthy, but it listens. It gets calls where its service has no healthy endpoint.
  public static let lastResort: String = "mesh-node.io/last-resort"
  /// A container of its service is being replaced, so calls wait for an endpoint.
  public static let replacement: String = "mesh-node.io/replacement"
  /// How long they wait. Docker gives a container ten seconds to stop.
  public static let replacementWait: Duration = .seconds(30)
  private static let aliasPrefix: String = "alias.mesh-node.io/"

  /// Of a further name that its service has within its project.
  public static func key(ofAlias name: String) -> String { aliasPrefix + name }

  public static func aliases(in labels: [String: String]) -> [String] {
    labels.keys.filter { $0.hasPrefix(aliasPrefix) }.map { String($0.dropFirst(aliasPrefix.count)) }
  }
}
