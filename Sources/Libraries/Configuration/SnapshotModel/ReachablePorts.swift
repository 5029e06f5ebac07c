import Primitives

/// A container's ports that other hosts reach, beyond `PublishedPorts`: `mesh-node.io/reachable-ports: "443.8000-8010"`.
public struct ReachablePorts {
  public static let label: String = "mesh-node.io/reachable-ports"
  /// A policy has one entry for each port, so a wider range is cut.
  private static let rangeLengthMax: Int = 2048

  public let labelValue: String

  public init(labels: [String: String]) { labelValue = labels[Self.label] ?? "" }

  /// Keeps the lowest ranges that fit into a label.
  public init(_ ports: Set<UInt16>) {
    let firsts = ports.filter { $0 == .min || !ports.contains($0 - 1) }.sorted()
    let lasts = ports.filter { $0 == .max || !ports.contains($0 + 1) }.sorted()
    var ranges = zip(firsts, lasts).map { $0 == $1 ? "\($0)" : "\($0)-\($1)" }.prefix(DNSLabel.bytesMax)
    while ranges.joined(separator: ".").utf8.count > DNSLabel.bytesMax { ranges.removeLast() }
    labelValue = ranges.joined(separator: ".")
  }

  public var ports: [UInt16] {
    labelValue.split(separator: ".").flatMap { range -> [UInt16] in
      let bounds = range.split(separator: "-").compactMap { UInt16($0) }
      guard let first = bounds.first, let last = bounds.last, first <= last else { return [] }
      return Array((first...last).prefix(Self.rangeLengthMax))
    }
  }
}
