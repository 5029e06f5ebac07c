import Primitives

/// The high-water mark of a server's durable state after its last write, stored separately from that state.
///
/// A database can silently lose its latest writes: SQLite stops recovering its write-ahead log at the first frame with a bad
/// checksum, and drops all later transactions without an error. A recovered state that is behind its watermark has lost votes
/// or entries that other servers rely on.
public struct Watermark: Hashable, Sendable {
  public var hardState: HardState
  /// The position of the last log entry, or of the snapshot if the log is empty.
  public var last: LogPosition
  /// Whether other voters hold the log, too.
  public var hasOthers: Bool

  public init(hardState: HardState = HardState(), last: LogPosition = .zero, hasOthers: Bool = false) {
    self.hardState = hardState
    self.last = last
    self.hasOthers = hasOthers
  }

  /// Creates the watermark of an intact store.
  public init(_ state: RecoveredState) {
    self.init(hardState: state.hardState, last: state.last, hasOthers: state.voters.count > 1)
  }

  /// Updates the watermark after a write.
  public mutating func note(_ written: Persistence) {
    if let snapshot = written.snapshot, written.resetsLog || snapshot.position.isAhead(of: last) {
      last = snapshot.position
      hasOthers = snapshot.configuration.voters.count > 1
    }
    // After a truncation, only the index of the last remaining entry is known, not its term.
    if let from = written.truncateFrom { last = LogPosition(index: from.previous, term: .zero) }
    if let end = written.entries.last { last = end.position }
    for case .configuration(let configuration) in written.entries.map(\.payload) {
      hasOthers = configuration.voters.count > 1
    }
    if let hardState = written.hardState { self.hardState = hardState }
  }
}

extension RecoveredState {
  /// The position of the last log entry, or of the snapshot if the log is empty.
  public var last: LogPosition { entries.last?.position ?? snapshot?.position ?? .zero }

  /// The voters of the latest configuration that is held.
  public var voters: [NodeName] {
    for case .configuration(let latest) in entries.reversed().lazy.map(\.payload) { return latest.voters }
    return snapshot?.configuration.voters ?? []
  }

  /// Reconciles the state with its watermark: adopts a newer term and vote, and requires missing entries to be refetched before
  /// this server votes. Returns false if nothing was lost.
  public mutating func hold(to mark: Watermark) -> Bool {
    if mutated(.believeOldLogs) { return false }
    var hasLost = false
    if mark.hardState.isLater(than: hardState) {
      hardState = mark.hardState
      hasLost = true
    }
    if mark.last.isAhead(of: last) {
      if !(healUntil?.isAhead(of: mark.last) ?? false) { healUntil = mark.last }
      hasLost = true
    }
    return hasLost
  }
}

extension HardState {
  /// Whether this hard state is newer. States can be ordered because a server votes only once per term.
  func isLater(than other: HardState) -> Bool {
    term > other.term || (term == other.term && vote != nil && other.vote == nil)
  }
}
