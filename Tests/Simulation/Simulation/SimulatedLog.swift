import Consensus
import Primitives

/// The store of one Raft server with its watermark, and what can happen to the two.
public struct SimulatedLog: Sendable {
  /// What the next start finds.
  public private(set) var state = RecoveredState()
  private var mark = Watermark()
  /// What the store held some writes ago, the latest last.
  private var past: [RecoveredState] = []
  private var writes = 0
  /// What was under way when the process ended belongs to a log that is no more.
  private var isOlder = false

  public init() {}

  /// One atomic write, and the mark after it.
  public mutating func write(_ persistence: Persistence) {
    isOlder = false
    remember()
    state.write(persistence)
    mark.note(persistence)
  }

  /// The process ends while this is written: the store has it or not, and the mark may not have followed.
  mutating func end(during persistence: Persistence, _ generator: inout SeededGenerator) {
    guard !isOlder, state.healUntil == nil else { return }
    // Before a log gets shorter its mark goes down.
    if persistence.shortensLog { mark.last = .zero }
    guard generator.chance(0.5) else { return }
    remember()
    state.write(persistence)
    if generator.chance(0.5) { mark.note(persistence) }
  }

  private mutating func remember() {
    writes += 1
    if writes % 3 == 0 { past = past.suffix(7) + [state] }
  }

  /// Checksums show that an entry has rotted: it and what follows are dropped, and have to come from the others before this server may
  /// vote. Returns false when there is nothing to rot.
  public mutating func rot(_ generator: inout SeededGenerator) -> Bool {
    guard !state.entries.isEmpty else { return false }
    let last = state.last
    if !(state.healUntil?.isAhead(of: last) ?? false) { state.healUntil = last }
    state.entries.removeSubrange(generator.index(below: state.entries.count)...)
    return true
  }

  /// The store comes back as it was some writes ago, with the term and vote of then, and says nothing. Returns false when that is how it is.
  public mutating func rewind(_ generator: inout SeededGenerator) -> Bool {
    guard !past.isEmpty else { return false }
    state = past[generator.index(below: past.count)]
    past = []
    isOlder = true
    return state.hold(to: mark)
  }

  /// Forgets what it promised, and its mark with it: what Raft does not survive.
  mutating func forget(_ state: RecoveredState) {
    self.state = state
    mark = Watermark(state)
    past = []
  }
}

extension RecoveredState {
  /// What a disk does with one atomic write.
  public mutating func write(_ persistence: Persistence) {
    if let snapshot = persistence.snapshot {
      self.snapshot = snapshot
      entries.removeAll { persistence.resetsLog || $0.index <= snapshot.position.index }
    }
    if let from = persistence.truncateFrom { entries.removeAll { $0.index >= from } }
    entries += persistence.entries
    if let hardState = persistence.hardState { self.hardState = hardState }
    if let target = healUntil, !target.isAhead(of: last) { healUntil = nil }
  }
}
