import Primitives

/// Splits the targets of a query among relays, each of which queries its group and responds for it.
///
/// Groups depend only on the node names, so every caller forms the same groups, and the relays can reuse their links.
public struct RelayTree: Hashable, Sendable {
  public struct Group: Hashable, Sendable {
    public let relay: NodeName
    public let nodes: [NodeName]
  }

  public private(set) var groups: [Group] = []
  /// The nodes that the caller queries directly.
  public private(set) var direct: [NodeName] = []

  /// - Parameter relays: the other nodes that may relay, sorted. A group that contains none of them gets a relay from outside.
  public init(asking nodes: [NodeName], from local: NodeName, relays: [NodeName]) {
    guard nodes.count > TopologyLimits.keptLinksMax + 1, !relays.isEmpty else {
      direct = nodes
      return
    }
    let sorted: [NodeName] = nodes.sorted()
    let able: Set<NodeName> = Set(relays)
    // Below a thousand nodes, use smaller groups, so that each relay queries about as many nodes as the caller does.
    let size: Int = [8, 16].first { $0 * $0 >= sorted.count } ?? TopologyLimits.relayedMax
    direct = sorted.filter { $0 == local }
    for start in stride(from: 0, to: sorted.count, by: size) {
      let members: [NodeName] = sorted[start..<min(start + size, sorted.count)].filter { $0 != local }
      guard !members.isEmpty else { continue }
      groups.append(Group(relay: members.first(where: able.contains) ?? relays[groups.count % relays.count], nodes: members))
    }
  }
}
