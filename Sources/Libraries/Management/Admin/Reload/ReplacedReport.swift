import Cluster
import FoundationEssentials
import MeshActors
import Proxy

/// The report that a replaced process sends about once a second. All later versions must still support it.
public struct ReplacedReport: Codable, Sendable {
  public var status: ReplacedStatus
  /// Identifies the last update received. The reply is held back while nothing has changed (a long poll).
  public var mark: ReplacedUpdate.Mark?
  public var calls: [ReplacedCalls]
  public var counters: [CounterGrowth]
  /// Whether the process is exiting and needs no further update.
  public var isLast: Bool
  /// Nil from a replaced process that takes no `GossipNews`. Such a process may outlive any number of upgrades.
  public var followsGossip: Bool? = true
  public var gossipMark: GossipNews.Mark?

  public init(
    _ status: ReplacedStatus, mark: ReplacedUpdate.Mark?, calls: [ReplacedCalls], counters: [CounterGrowth], isLast: Bool
  ) {
    self.status = status
    self.mark = mark
    self.calls = calls
    self.counters = counters
    self.isLast = isLast
  }
}

/// The reply to a `ReplacedReport`.
public struct ReplacedUpdate: Codable, Sendable {
  public struct Mark: Codable, Sendable, Equatable {
    /// The incarnation of the answering process, and its number for the configuration.
    public var configuration: [UInt64]
    public var endings: ConnectionEndings
    public var workloads: Set<String>?
  }

  public struct Configuration: Codable, Sendable {
    /// `ControlState.snapshot()`.
    public var state: Data
    public var secretKey: Data?
    public var borrowedSecrets: [FetchedSecret]?
    /// The number of access controls not in effect. A replaced process that counts more has failed to read one.
    public var openGuards: Int
  }

  /// Nil while the node has no snapshot.
  public var mark: Mark?
  /// Nil if the report's mark shows that the replaced process already has this configuration.
  public var configuration: Configuration?
  public var gossip: GossipNews?
  public var drainSeconds: Double?
}
