import Primitives

/// The state machine's state after the entry at `position`, which replaces the log up to there (Raft thesis §5).
public struct Snapshot: Hashable, Sendable {
  public let position: LogPosition
  /// The members as of `position`.
  public let configuration: ClusterConfiguration
  public let state: [UInt8]
  /// SHA-256 of `state`; checked when the snapshot is loaded or received.
  public let digest: Digest

  public init(position: LogPosition, configuration: ClusterConfiguration, state: [UInt8]) {
    self.init(position: position, configuration: configuration, state: state, digest: Digest(of: state))
  }

  /// Takes a digest read with the state; `isIntact` tells whether they belong together.
  public init(position: LogPosition, configuration: ClusterConfiguration, state: [UInt8], digest: Digest) {
    self.position = position
    self.configuration = configuration
    self.state = state
    self.digest = digest
  }

  public var isIntact: Bool { Digest(of: state) == digest }
}

/// A server's durable state: its term and vote (Raft thesis §3.4), plus markers that guard against a lost disk.
public struct HardState: Hashable, Sendable {
  public var term: Term
  public var vote: NodeName?
  /// Whether this server voted for the cluster's first leader with an empty log, which proves that it has not lost its disk.
  public var isFounder: Bool
  /// Set on a server that joined an existing cluster without a log. It may not vote until an entry of this or a later term
  /// commits.
  public var newcomerSince: Term?

  public init(term: Term = .zero, vote: NodeName? = nil, isFounder: Bool = false, newcomerSince: Term? = nil) {
    self.term = term
    self.vote = vote
    self.isFounder = isFounder
    self.newcomerSince = newcomerSince
  }
}

/// What storage held when the process started.
public struct RecoveredState: Hashable, Sendable {
  public var hardState: HardState
  public var snapshot: Snapshot?
  /// Contiguous, starting at or before the index after the snapshot's.
  public var entries: [LogEntry]
  /// The position that the log had reached before entries were lost. They must be fetched again before this server may vote. Nil
  /// if the log is intact.
  public var healUntil: LogPosition?

  public init(
    hardState: HardState = HardState(), snapshot: Snapshot? = nil, entries: [LogEntry] = [], healUntil: LogPosition? = nil
  ) {
    self.healUntil = healUntil
    self.hardState = hardState
    self.snapshot = snapshot
    self.entries = entries
  }
}
