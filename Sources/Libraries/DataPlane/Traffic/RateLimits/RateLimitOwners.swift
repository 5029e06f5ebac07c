import Primitives

/// The owner of a budget is the node with the highest hash of both (Thaler and Ravishankar, rendezvous hashing). When a node goes, only its
/// budgets move, each to the one that is next here.
public enum RateLimitOwners {
  /// The owner, and the node that follows it.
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

  /// The finaliser of MurmurHash3: the last bytes, by which nodes differ, reach every bit.
  private static func mixed(_ hash: UInt64) -> UInt64 {
    var hash = hash
    hash = (hash ^ (hash >> 33)) &* 0xFF51_AFD7_ED55_8CCD
    hash = (hash ^ (hash >> 33)) &* 0xC4CE_B9FE_1A85_EC53
    return hash ^ (hash >> 33)
  }
}
