import Primitives

/// What a node says about itself.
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
    /// It does not answer the leader.
    case cutOff = 1
    /// It answers, and stays at an earlier revision.
    case lagging = 2
    /// It has another history, and has not taken the leader's.
    case diverged = 3
  }

  public let name: NodeName
  /// Nil until it has answered this leader.
  public let report: MemberReport?
  /// The time since its last answer.
  public let silence: Duration
  public let trouble: Trouble?
  /// How long the trouble has lasted.
  public let duration: Duration

  /// Whether it can take a vote.
  public var isFit: Bool { trouble == nil && report?.fault?.stopsVoting != true }
}

/// The result of a roll call, which the leader gives to all members.
public struct Roll: Hashable, Sendable {
  /// The leader's.
  public var revision: UInt64 = 0
  /// Those in trouble first, then the voters, and the others as far as there is room.
  public var members: [MemberHealth] = []
  public var refusals: [Refusal] = []

  public init() {}

  public subscript(node: NodeName) -> MemberHealth? { members.first { $0.name == node } }
}

/// Whether the cluster can decide anything, and which members are in trouble.
public struct ClusterHealth: Hashable, Sendable {
  /// This node has not heard for that long of a leader whom a majority answers.
  public struct Outage: Hashable, Sendable {
    public let duration: Duration
    /// The leader that other voters hear.
    public let leaderElsewhere: NodeName?
    /// Of the voters that answer this node, itself included.
    public let reports: [NodeName: MemberReport]
  }

  public var outage: Outage?
  /// Without a leader it has only the refusals that this node has seen.
  public var roll: Roll = .init()

  public init() {}
}
