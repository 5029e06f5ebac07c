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
    port = parts[1]
    subset = parts[2]
    host = parts[3]
  }

  private init(host: String) {
    port = ""
    subset = ""
    self.host = host
  }

  /// Parses a cluster name. A name in any other format is treated as just a host.
  public static func parts(of name: String) -> ClusterName { ClusterName(name) ?? ClusterName(host: name) }

  public static func host(of name: String) -> String { parts(of: name).host }
}
