import Primitives

/// A node's report of its own state in the health poll.
public struct MemberReport: Hashable, Sendable {
  public var head: CatchUpMessage.Head
  public var revisionServed: UInt64
  /// The time that its latest write of the Raft log took.
  public var sync: Duration
  /// For how long its present write has waited for the disk.
  public var waiting: Duration = .zero
  public var fault: StorageFault?

  public init(head: CatchUpMessage.Head, revisionServed: UInt64, sync: Duration, fault: StorageFault?) {
    self.head = head
    self.revisionServed = revisionServed
    self.sync = sync
    self.fault = fault
  }
}

/// A running member as the leader sees it.
public struct MemberHealth: Hashable, Sendable {
  public enum Trouble: UInt8, Sendable {
    /// The member does not respond to the leader.
    case cutOff = 1
    /// The member responds, but has not caught up with the leader's revision.
    case lagging = 2
    /// The member's history has diverged, and it has not adopted the leader's.
    case diverged = 3
  }

  public let name: NodeName
  /// The member's latest report, or nil until it has responded to this leader.
  public let report: MemberReport?
  /// The time since its last answer.
  public let silence: Duration
  public let trouble: Trouble?
  /// How long the trouble has lasted.
  public let duration: Duration

  /// Whether the member is healthy enough to be a voter.
  public var isFit: Bool { trouble == nil && report?.fault?.stopsVoting != true }

  /// Whether the member has applied this entry, and could store the next one now.
  public func isCaughtUp(with entry: LogIndex) -> Bool {
    guard isFit, let report else { return false }
    return report.head.index >= entry && report.waiting < HealthLimits.slowSync
  }
}

/// The result of a health poll, which the leader sends to all members.
public struct PollResult: Hashable, Sendable {
  /// The leader's revision.
  public var revision: UInt64 = 0
  /// The members' health, up to a size limit: unhealthy members first, then voters, then the rest.
  public var members: [MemberHealth] = []
  public var refusals: [Refusal] = []

  public init() {}

  public subscript(node: NodeName) -> MemberHealth? { members.first { $0.name == node } }
}

/// Whether the cluster has a quorum, and which members are unhealthy.
public struct ClusterHealth: Hashable, Sendable {
  /// A period in which this node has seen no leader that is backed by a majority.
  public struct Outage: Hashable, Sendable {
    public let duration: Duration
    /// The leader that other voters are in contact with, if any.
    public let leaderElsewhere: NodeName?
    /// The reports of the voters that respond to this node, including its own.
    public let reports: [NodeName: MemberReport]
  }

  public var outage: Outage?
  /// The latest poll result. Without a leader, it holds only the refusals that this node has seen.
  public var pollResult = PollResult()

  public init() {}
}
