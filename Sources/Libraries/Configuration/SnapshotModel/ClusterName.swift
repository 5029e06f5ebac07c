/// The parts of a name such as `outbound|9080|v1|reviews.default.svc.cluster.local`, whether there is such a cluster or not.
public struct ClusterName: Sendable {
  public let port: String
  /// Empty for the whole service.
  public let subset: String
  /// Empty for an inbound cluster.
  public let host: String

  /// nil for a name of another form, such as `PassthroughCluster`.
  public init?(_ name: String) {
    let parts = name.split(separator: "|", omittingEmptySubsequences: false).map(String.init)
    guard parts.count == 4 else { return nil }
    (port, subset, host) = (parts[1], parts[2], parts[3])
  }

  /// The host in a name, or else the whole name.
  public static func host(of name: String) -> String { ClusterName(name)?.host ?? name }
}
