/// The name and revision that Istio derives from a workload's labels, and adds to them.
public struct CanonicalLabels {
  public static let nameKey: String = "service.istio.io/canonical-name"
  public static let revisionKey: String = "service.istio.io/canonical-revision"

  public let app: String
  public let version: String
  public let name: String
  public let revision: String

  public init(of workload: String, _ labels: [String: String]) {
    app = labels["app"] ?? labels["app.kubernetes.io/name"] ?? ""
    version = labels["version"] ?? labels["app.kubernetes.io/version"] ?? ""
    name = labels[Self.nameKey] ?? (app.isEmpty ? workload : app)
    revision = labels[Self.revisionKey] ?? (version.isEmpty ? "latest" : version)
  }
}
