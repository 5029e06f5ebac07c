/// The label of a workload whose HTTP messages cross the mesh as they were written, and whose responses are parsed leniently.
public enum LegacyHTTP {
  public static let label = "mesh-node.io/legacy-http"

  public static func isSet(in labels: [String: String]) -> Bool { labels[label] == "true" }
}
