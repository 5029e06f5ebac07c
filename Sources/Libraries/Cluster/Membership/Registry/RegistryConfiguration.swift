/// Timing and fan-out of the registry.
public struct RegistryConfiguration: Hashable, Sendable {
  /// The interval between routine anti-entropy syncs with a random peer, jittered by 25%.
  public var compareInterval: Duration = .seconds(10)
  /// The minimum gap between syncs triggered by a digest mismatch, since in-flight updates resolve themselves.
  public var compareGap: Duration = .milliseconds(100)
  /// Time after which an unanswered request is given up and others may be asked.
  public var pullTimeout: Duration = .seconds(2)
  /// The most peers to which a local change is pushed. A node with a `Neighbourhood` pushes to its neighbours.
  public var pushFanout = 32
  /// Peers to which a node passes news on in larger clusters.
  public var forwardFanout = 4
  /// How long a node holds back an entry that is about to be replaced, since every node must verify each version.
  public var provisionalDelay: Duration = .milliseconds(100)
  /// The longest that an overloaded node batches arrivals before forwarding them. An entry takes about five hops.
  public var forwardDelayMax: Duration = .seconds(1)
  /// The age at which this node compacts its own tombstones. It only bounds space: the version floor permanently prevents deleted
  /// entries from reappearing.
  public var tombstoneLife: Duration = .seconds(3600)
  /// The number of this node's own tombstones that triggers an early compaction.
  public var tombstonesMax = 256

  public init() {}
}
