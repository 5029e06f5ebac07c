/// Deliberate bugs in the protocol state machines. The simulation must catch each, which proves that its checks work.
///
/// They exist only in builds with MUTATIONS defined (`make mutations`); elsewhere `mutated` is the constant false.
public enum Mutation: Int, CaseIterable, Sendable {
  /// A server grants its vote to everybody who asks in a term.
  case voteTwice
  /// A server votes for a candidate whose log lacks entries.
  case voteForWhoLacksEntries
  /// A leader commits entries that only it holds.
  case commitAlone
  /// A leader commits entries of earlier terms by counting who holds them.
  case commitEarlierTerms
  /// A follower appends entries without checking that the previous entry matches.
  case appendBlindly
  /// A server sends votes and acknowledgements before persisting them.
  case promiseBeforeWriting
  /// A server continues after a failed disk write as if it had succeeded.
  case goOnWithoutRoom
  /// A leader changes members again before the last change is decided.
  case changeManyAtOnce
  /// A majority of servers without a log bootstraps a cluster, although one may already exist.
  case beginAnew
  /// A leader answers reads without asking whether it still leads.
  case readWithoutAsking
  /// A server whose disk lost entries votes as if it had not.
  case voteBeforeHealing
  /// A server trusts a log, term and vote that were restored from an older copy.
  case believeOldLogs
  /// The holder of an elected role keeps acting after its lease has expired.
  case actWithoutLease
  /// A role is assigned while the holder's lease runs.
  case assignEarly
  /// A node keeps acting in an elected role after handing it over.
  case actAfterHandingOver
  /// Commands with a stale epoch are accepted.
  case forgetFences
  /// Registry entries are accepted without verifying their signatures.
  case believeEntries
  /// Registry entries are accepted although newer versions are known.
  case takeOlderEntries
  /// A node never refutes a SWIM suspicion.
  case neverRefute
  /// A node that is not a Raft member never pulls updates.
  case neverPull
  /// Raft voters are never replaced.
  case keepVoters
  /// Raft voters skip checking the hash of the log's history, so that only observers check it.
  case noHashForVoters
  /// A quorum is a majority of the voters that gossip calls alive.
  case quorumByGossip
  /// Neither failed elections nor slow disks lengthen Raft's timeouts.
  case fixedElectionTimeout
}

#if MUTATIONS
  import Synchronization

  extension Mutation {
    private static let current = Atomic<Int>(-1)
    /// The fault in force.
    public static var active: Mutation? {
      get { Mutation(rawValue: current.load(ordering: .relaxed)) }
      set { current.store(newValue?.rawValue ?? -1, ordering: .relaxed) }
    }
  }

  public func mutated(_ mutation: Mutation) -> Bool { Mutation.active == mutation }
#else
  /// False: this build has no deliberate faults.
  @inlinable @inline(__always) public func mutated(_ mutation: Mutation) -> Bool { false }
#endif
