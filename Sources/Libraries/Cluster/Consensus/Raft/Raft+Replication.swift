import Primitives

/// Log replication (Raft thesis §3.5) with conflict hints and pipelined appends (§10.2.1).
extension Raft {
  // MARK: Leader

  mutating func broadcastAppends(_ leader: inout Leader, emptyAllowed: Bool, into effects: inout [RaftEffect]) {
    for peer in peers { sendAppends(to: peer, &leader, emptyAllowed: emptyAllowed, into: &effects) }
  }

  /// Sends what the follower lacks, as much as its state allows; with `emptyAllowed` also just the commit index.
  mutating func sendAppends(
    to peer: NodeName, _ leader: inout Leader, emptyAllowed: Bool, into effects: inout [RaftEffect]
  ) {
    guard var progress = leader.progress[peer] else { return }
    defer { leader.progress[peer] = progress }
    var mayBeEmpty = emptyAllowed
    while true {
      switch progress.state {
      case .snapshot, .probe(waiting: true): return
      case .replicate where progress.isWindowFull(settings): return
      case .probe, .replicate: break
      }
      let previous = progress.next.previous
      guard let previousTerm = log.term(at: previous) else { return startSnapshot(to: peer, &progress, into: &effects) }
      let entries = batch(for: progress, firstOfTerm: leader.firstIndex)
      guard mayBeEmpty || !entries.isEmpty else { return }
      mayBeEmpty = false
      let position = LogPosition(index: previous, term: previousTerm)
      sendAhead(.append(previous: position, entries: entries, commit: commitIndex), to: peer, into: &effects)
      note(entries, sentTo: &progress)
    }
  }

  /// Returns the entries for a follower's next append. A probe may be refused and repeated, so it carries at most the small entry
  /// that began this term.
  private func batch(for progress: Progress, firstOfTerm: LogIndex) -> [LogEntry] {
    guard case .probe = progress.state else { return log.entries(from: progress.next, bytesMax: settings.appendBytesMax) }
    return progress.next == firstOfTerm ? log.entries(from: firstOfTerm, bytesMax: 0) : []
  }

  private func note(_ entries: [LogEntry], sentTo progress: inout Progress) {
    switch progress.state {
    case .probe: progress.state = .probe(waiting: true)
    case .replicate(var inflight):
      guard let last = entries.last?.index else { return }
      inflight.append(Progress.Append(last: last, bytes: entries.reduce(0) { $0 + $1.cost }))
      progress.next = last.next
      progress.state = .replicate(inflight: inflight)
    case .snapshot: break
    }
  }

  mutating func receiveAppendReply(
    _ reply: RaftMessage.AppendReply, from peer: NodeName, at now: Instant, into effects: inout [RaftEffect]
  ) {
    guard case .leader(var leader) = state, var progress = leader.progress[peer] else { return }
    progress.heard(at: now)
    switch reply {
    case .matched(let index):
      // A follower cannot hold more than was sent.
      guard index <= log.last.index else { return }
      let wasWaiting = progress.state == .probe(waiting: true)
      let isNews = progress.matched(index)
      leader.progress[peer] = progress
      if isNews || wasWaiting, indexToCommit(leader) == nil {
        // While an append was outstanding, the follower received no commit index updates.
        sendAppends(to: peer, &leader, emptyAllowed: wasWaiting && isNews, into: &effects)
      }
    case .conflict(let index, let hint):
      let shared = log.lastPosition(atOrBefore: hint.index, termAtMost: hint.term)
      let isNews = progress.conflicted(at: index, hint: shared.index)
      leader.progress[peer] = progress
      if isNews { sendAppends(to: peer, &leader, emptyAllowed: true, into: &effects) }
    }
    continueTransfer(&leader, into: &effects)
    finish(leader, at: now, into: &effects)
  }

  mutating func receiveHeartbeatReply(
    round: UInt64, from peer: NodeName, at now: Instant, into effects: inout [RaftEffect]
  ) {
    guard case .leader(var leader) = state, var progress = leader.progress[peer], round <= leader.round else { return }
    progress.heard(at: now)
    progress.round = max(progress.round, round)
    askAboutChunk(peer, &progress, into: &effects)
    if case .probe = progress.state { progress.state = .probe(waiting: false) }
    // An empty append behind those in flight reveals a lost one by a conflict, and repeats a lost acknowledgement.
    if progress.isWindowFull(settings) { askAboutAppends(peer, &progress, into: &effects) }
    leader.progress[peer] = progress
    if progress.match < log.last.index { sendAppends(to: peer, &leader, emptyAllowed: true, into: &effects) }
    releaseReads(&leader, into: &effects)
    state = .leader(leader)
  }

  private mutating func askAboutAppends(_ peer: NodeName, _ progress: inout Progress, into effects: inout [RaftEffect]) {
    let last: LogIndex = progress.next.previous
    guard let term = log.term(at: last) else { return startSnapshot(to: peer, &progress, into: &effects) }
    sendAhead(
      .append(previous: LogPosition(index: last, term: term), entries: [], commit: commitIndex), to: peer, into: &effects)
  }

  // MARK: Follower

  mutating func receiveAppend(
    previous: LogPosition, entries: [LogEntry], commit: LogIndex, from peer: NodeName, into effects: inout [RaftEffect]
  ) {
    guard isWellFormed(entries, after: previous) else { return }
    // Committed entries already match the leader's, so ask it to continue after them.
    guard previous.index >= commitIndex else {
      return send(.appendReply(.matched(commitIndex)), to: peer, into: &effects)
    }
    guard log.holds(previous) || (mutated(.appendBlindly) && previous.index <= log.last.index) else {
      if previous.index == commitIndex { return diverge(from: peer, into: &effects) }
      let hint = log.lastPosition(atOrBefore: previous.index, termAtMost: previous.term)
      return send(.appendReply(.conflict(at: previous.index, hint: hint)), to: peer, into: &effects)
    }
    // Skip the entries that the log already has. Any others replace the log from their first index on.
    let new = Array(entries.drop { log.holds($0.position) })
    if let first = new.first { takeEntries(new, from: first.index, into: &effects) }
    let match = previous.index.advanced(by: entries.count)
    agree(to: match)
    send(.appendReply(.matched(match)), to: peer, into: &effects)
    advanceCommit(to: min(commit, match), into: &effects)
  }

  private mutating func takeEntries(_ new: [LogEntry], from first: LogIndex, into effects: inout [RaftEffect]) {
    let before = log.configuration
    noteArrival()
    if first <= log.last.index {
      log.truncate(from: first)
      pending.truncateFrom = first
    }
    log.append(new)
    pending.entries = new
    heal()
    let after = log.configuration
    if after != before { effects.append(.configurationChanged(after.configuration, at: after.index)) }
  }

  /// Ends the repair once the log from the leader is at least as up to date as the one that was lost.
  mutating func heal() {
    if let target = healUntil, log.isNotBehind(target) { healUntil = nil }
  }

  /// The index up to which this log is known to match the current leader's.
  var agreed: LogIndex {
    if case .follower(let follower) = state { follower.agreed } else { .zero }
  }

  mutating func agree(to index: LogIndex) {
    guard case .follower(var follower) = state, index > follower.agreed else { return }
    follower.agreed = index
    state = .follower(follower)
  }

  /// Whether the entries follow `previous` without gaps, with non-decreasing terms no higher than the current one.
  private func isWellFormed(_ entries: [LogEntry], after previous: LogPosition) -> Bool {
    guard previous.index.number <= RaftLimits.numberMax else { return false }
    var last = previous
    for entry in entries {
      guard entry.index == last.index.next, entry.term >= last.term else { return false }
      last = entry.position
    }
    return last.term <= term
  }
}
