import Primitives

/// What a leader knows of one follower's log.
struct Progress: Sendable, Equatable {
  /// Highest index known to be on the follower. Invariant: match < next. Source: Raft thesis §3.5. Goes back only when the
  /// follower's disk lost entries.
  var match: LogIndex = .zero
  /// First index of the next append.
  var next: LogIndex
  var state = State.probe(waiting: false)
  /// Heard from since the last check of the quorum.
  private(set) var isActive = true
  /// When the follower last responded. Initially, when this server became leader or added the follower.
  private(set) var heardAt: Instant
  /// The latest heartbeat round that the follower acknowledged, as a time on the leader's clock.
  var round: UInt64 = 0

  enum State: Sendable, Equatable {
    /// The point where the logs diverge is unknown, so ask with one append at a time.
    case probe(waiting: Bool)
    /// Appends are pipelined. `inflight` holds the unacknowledged ones, in ascending order.
    case replicate(inflight: [Append])
    /// The follower needs compacted entries, so a snapshot is in flight, acknowledged up to `offset`.
    case snapshot(LogPosition, offset: Int, Questions)
  }

  struct Append: Sendable, Equatable {
    let last: LogIndex
    let bytes: Int
  }

  /// Counts the unanswered empty chunks, which ask a follower for its offset, by whether they were sent before or after the current chunk.
  /// Only the reply to one sent after the current chunk can show that this chunk was lost.
  struct Questions: Sendable, Equatable {
    var beforeChunk: Int = 0
    var afterChunk: Int = 0
  }

  init(next: LogIndex, at now: Instant) {
    self.next = next
    heardAt = now
  }

  mutating func heard(at now: Instant) {
    isActive = true
    heardAt = now
  }

  func isWindowFull(_ settings: RaftSettings) -> Bool {
    guard case .replicate(let inflight) = state else { return false }
    return inflight.count >= settings.inflightMax || inflight.reduce(0) { $0 + $1.bytes } >= settings.inflightBytesMax
  }

  /// Resets the activity flag for the next quorum check.
  mutating func forgetActivity() { isActive = false }

  /// Records that the follower has all entries up to `index`. Returns false if that was already known.
  mutating func matched(_ index: LogIndex) -> Bool {
    let isNews = index > match
    if isNews { match = index }
    if next <= match { next = match.next }
    switch state {
    case .probe:
      state = .replicate(inflight: [])
      next = match.next
    case .replicate(var inflight):
      inflight.removeAll { $0.last <= index }
      state = .replicate(inflight: inflight)
    case .snapshot(let position, _, _):
      if match >= position.index { state = .replicate(inflight: []) }
    }
    return isNews
  }

  /// Goes back to probing from `hint`; false when the refusal answers an older append than the one in flight.
  mutating func conflicted(at index: LogIndex, hint: LogIndex) -> Bool {
    switch state {
    case .replicate:
      // A conflict at an acknowledged index means a stale reply or lost entries. Probing there shows which.
      next = index > match ? max(match.next, min(index, hint.next)) : match.next
    case .probe:
      guard index == next.previous else { return false }
      // If the follower lacks acknowledged entries, its disk lost them, so rediscover the match. If it has an entry there, that
      // only needs checking.
      if index <= match && hint < index { match = .zero }
      next = max(match.next, min(index, hint.next))
    case .snapshot:
      return false
    }
    state = .probe(waiting: false)
    return true
  }

  /// The follower's link broke or its answers stopped: nothing in flight can be counted on.
  mutating func lost() {
    isActive = false
    if case .snapshot(let position, _, _) = state {
      state = .snapshot(position, offset: 0, Questions())
    } else {
      state = .probe(waiting: false)
      next = match.next
    }
  }
}
