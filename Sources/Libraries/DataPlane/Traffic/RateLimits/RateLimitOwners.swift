import Primitives

/// Assigns each budget to a node by rendezvous hashing (Thaler and Ravishankar). When a node leaves, only its budgets move, each
/// to the node with the next highest hash.
public enum RateLimitOwners {
  /// The budget's owner and its successor.
  public static func of<Node: Comparable & CustomStringConvertible>(
    _ budget: [UInt8], among nodes: [Node]
  ) -> (owner: Node, next: Node?)? {
    var prefix = FNV1a()
    prefix.add(budget)
    let weights = nodes.map { node in
      var hash = prefix
      hash.add(node.description.utf8)
      return (weight: mixed(hash.value), node: node)
    }
    let order = weights.sorted { a, b in (a.weight, a.node) > (b.weight, b.node) }
    return order.first.map { ($0.node, order.dropFirst().first?.node) }
  }

  /// MurmurHash3's finaliser, which spreads differences in the last bytes of node names across all bits.
  private static func mixed(_ hash: UInt64) -> UInt64 {
    var hash = hash
    hash = (hash ^ (hash >> 33)) &* 0xFF51_AFD7_ED55_8CCD
    hash = (hash ^ (hash >> 33)) &* 0xC4CE_B9FE_1A85_EC53
    return hash ^ (hash >> 33)
  }
}
