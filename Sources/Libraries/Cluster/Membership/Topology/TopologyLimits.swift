/// Limits on a node's persistent connections, and on the relay tree through which it queries all other nodes.
public enum TopologyLimits {
  /// The most persistent connections of a non-voter. With up to this many other nodes, it connects to all of them.
  public static let keptLinksMax: Int = 16
  /// Each ring gives two neighbours, which with up to seven voters stays within `keptLinksMax`. If a third of the nodes fail, one
  /// node in 6,500 loses all eight neighbours until it chooses new ones.
  static let rings: Int = 4
  /// The most nodes that one relay queries, which reaches a thousand nodes in two hops.
  public static let relayedMax: Int = 32
}
