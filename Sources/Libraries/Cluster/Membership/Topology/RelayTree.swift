import Primitives

/// Splits the targets of a query among relays, each of which queries its group and responds for it.
///
/// Groups depend on the names alone, so that whoever asks uses the links that the relays have to their groups.
public struct RelayTree: Hashable, Sendable {
  public struct Group: Hashable, Sendable {
    public let relay: NodeName
    public let nodes: [NodeName]
  }

  public private(set) var groups: [Group] = []
  /// The nodes that the caller queries directly.
  public private(set) var direct: [NodeName] = []

  /// - Parameter relays: the other nodes that may relay, sorted. A group without one of its own borrows one.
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
