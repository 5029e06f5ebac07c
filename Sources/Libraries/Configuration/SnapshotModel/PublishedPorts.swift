/// Host ports that are published for a container. Each is recorded in a workload label, such as `mesh-node/published-8088: "80"`.
/// Host port 0 lists ports that have no fixed host port on all addresses: `mesh-node/published-0: "443.8000-8010"`.
public enum PublishedPorts {
  private static let labelPrefix = "mesh-node/published-"

  public static func label(ofHostPort port: UInt16) -> String { "\(labelPrefix)\(port)" }

  public static func all(in labels: [String: String]) -> [(host: UInt16, container: UInt16)] {
    // Every node expands the ranges for every snapshot, so a wider one is cut.
    let rangeLengthMax = 2048
    return labels.flatMap { key, value -> [(host: UInt16, container: UInt16)] in
      guard key.utf8.starts(with: labelPrefix.utf8), let host = UInt16(key.dropFirst(labelPrefix.count)) else { return [] }
      let ranges = value.split(separator: ".").map { $0.split(separator: "-").compactMap { UInt16($0) } }.filter { !$0.isEmpty }
      return ranges.flatMap { stride(from: $0[0], through: $0[$0.count - 1], by: 1).prefix(rangeLengthMax) }.map { (host, $0) }
    }
  }
}
