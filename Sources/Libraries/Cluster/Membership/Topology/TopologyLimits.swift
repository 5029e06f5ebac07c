/// Bounds of whom a node keeps links to, and of the tree by which it asks all others.
public enum TopologyLimits {
  /// Links that a node keeps to other members, unless it votes. Up to this many other nodes it keeps one to each.
  public static let keptLinksMax: Int = 16
  /// Each ring gives two neighbours. With the seven voters that a cluster may have they stay within `keptLinksMax`, and the loss of a
  /// third of the nodes takes all eight from one node in 6,500, until it has chosen others.
  static let rings: Int = 4
  /// Nodes that one relay asks: a thousand nodes are two steps away.
  public static let relayedMax: Int = 32
}
