import Primitives

/// The few nodes that a member of a large cluster keeps links to.
///
/// All nodes are placed on four rings, each ordered by a different hash of the node names. A node's neighbours are its
/// predecessor and its successor on each ring. The choice is mutual between nodes that know the same members, and the rings
/// together form an expander graph (Rapid, Suresh et al. 2018). A node that joins or leaves changes the neighbours of at most
/// eight others.
public struct Neighbourhood: Hashable, Sendable {
  /// The live members that registry entries are forwarded to, sorted.
  public let neighbours: [NodeName]
  /// The nodes to link to, sorted: the neighbours, the voters, and discovery contacts while few members are live.
  public let linked: [NodeName]

  /// Whether these neighbours suffice to spread registry entries, even if better ones have joined since.
  public var isSufficient: Bool { neighbours.count >= TopologyLimits.rings }

  /// Nil for a cluster so small that a node keeps links to all.
  ///
  /// - Parameters:
  ///   - live: the live members besides `local`.
  ///   - known: the other nodes with an address, live or not.
  ///   - voters: the Raft voters. Every node links to them, so that a new leader needs no handshake with every node.
  public init?(of local: NodeName, live: [NodeName], known: Set<NodeName>, voters: [NodeName]) {
    guard max(live.count, known.count) > TopologyLimits.keptLinksMax else { return nil }
    let near: Set<NodeName> = Self.neighbours(of: local, among: live)
    var all: Set<NodeName> = near.union(voters.filter { $0 != local })
    if live.count < 2 * TopologyLimits.rings {
      all.formUnion(Self.neighbours(of: local, among: known).sorted().prefix(max(0, TopologyLimits.keptLinksMax - all.count)))
    }
    neighbours = near.sorted()
    linked = all.sorted()
  }

  private static func neighbours(of local: NodeName, among others: some Collection<NodeName>) -> Set<NodeName> {
    let own: UInt64 = FNV1a.hash(local.string.utf8)
    let hashed: [(name: NodeName, hash: UInt64)] = others.filter { $0 != local }.map { ($0, FNV1a.hash($0.string.utf8)) }
    var found: Set<NodeName> = []
    for ring in 0..<UInt64(TopologyLimits.rings) {
      let start: UInt64 = splitMix64(own, step: ring)
      let distances: [UInt64] = hashed.map { splitMix64($0.hash, step: ring) &- start }
      for distance in [distances.min(), distances.max()] {
        if let index = distance.flatMap(distances.firstIndex) { found.insert(hashed[index].name) }
      }
    }
    return found
  }
}
