/// Host ports that are published for a container. Each is recorded in a workload label, such as `mesh-node/published-8088: "80"`.
public enum PublishedPorts {
  private static let labelPrefix = "mesh-node/published-"

  public static func label(ofHostPort port: UInt16) -> String { "\(labelPrefix)\(port)" }

  public static func all(in labels: [String: String]) -> [(host: UInt16, container: UInt16)] {
    labels.compactMap { key, value in
      guard key.utf8.starts(with: labelPrefix.utf8), let host = UInt16(key.dropFirst(labelPrefix.count)),
        let container = UInt16(value)
      else { return nil }
      return (host, container)
    }
  }
}
