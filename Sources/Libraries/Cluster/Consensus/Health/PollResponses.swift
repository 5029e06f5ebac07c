import Primitives

/// The poll responses that a leader has received from the members in its term.
struct PollResponses: Sendable {
  private struct Entry: Sendable {
    var report: MemberReport?
    /// When the member last responded, or else when it was first polled.
    var heardAt: Instant
    /// The revision that the member has to serve to count as caught up, and since when it has been behind.
    var behind: (revision: UInt64, since: Instant)?
    var divergedSince: Instant?
    var nextWarning: Instant = .zero

    /// Under steady changes every member is a little behind, so it has to reach only the revision that it first lacked.
    mutating func compare(with revision: UInt64, at now: Instant) {
      guard let served = report?.revisionServed else { return }
      if let behind, served < behind.revision { return }
      behind = served < revision ? (revision, now) : nil
    }
  }

  let term: Term
  let since: Instant
  private var entries: [NodeName: Entry] = [:]
  /// The last check at which the log had advanced or had no pending entries.
  private var progress: (applied: LogIndex, at: Instant)?
  private var reviewedRevision: UInt64 = 0

  init(term: Term, at now: Instant) {
    self.term = term
    since = now
  }

  /// Records a member's report, and since when the member has lagged or diverged. A member that was not polled is ignored.
  mutating func note(_ report: MemberReport, of member: NodeName, _ situation: HealthPoll.Situation, at now: Instant) {
    guard var entry = entries[member] else { return }
    entry.divergedSince = Self.contradicts(report.head, situation) ? entry.divergedSince ?? now : nil
    if mutated(.noHashForVoters), situation.raft.configuration.contains(member) { entry.divergedSince = nil }
    entry.report = report
    entry.heardAt = now
    entry.compare(with: situation.state.revision.number, at: now)
    entries[member] = entry
  }

  /// Whether a member's history conflicts with ours. One too far behind is checked later, or by `ControlState.continues`.
  private static func contradicts(_ head: CatchUpMessage.Head, _ situation: HealthPoll.Situation) -> Bool {
    if let digest = situation.recent.digest(at: head.index) { return digest != head.digest }
    return head.index > max(situation.raft.last.index, situation.state.applied.index)
  }

  /// The time since a majority answered and the log moved on. Nil until this leader has committed anything.
  mutating func timeWithoutCommit(_ situation: HealthPoll.Situation, at now: Instant) -> Duration? {
    let applied = situation.state.applied
    guard let confirmedAt = situation.raft.confirmedAt, applied.term == term else { return nil }
    let hasMoved = applied.index != progress?.applied || applied.index >= situation.raft.last.index
    if hasMoved { progress = (applied.index, now) }
    return max(now - min(confirmedAt, progress?.at ?? now), timeWithoutDisks(situation, at: now))
  }

  /// Returns how long a majority has lacked working disks. Heartbeats need no disk, so they do not reveal this.
  private func timeWithoutDisks(_ situation: HealthPoll.Situation, at now: Instant) -> Duration {
    let configuration = situation.raft.configuration
    let stalls: [Duration] = configuration.voters.map { voter in
      if let entry = entries[voter], let time = entry.report?.waiting, time > .zero { return time + (now - entry.heardAt) }
      return now - (situation.raft.followers.first { $0.name == voter }?.heardAt ?? now)
    }
    // The slowest voter of the fastest majority decides.
    return stalls.sorted().dropFirst(configuration.quorum - 1).first ?? .zero
  }

  /// Evaluates the health of the running members, and notifies those whose history has diverged.
  mutating func review(_ situation: HealthPoll.Situation, at now: Instant, into effects: inout [HealthPoll.Effect])
    -> [MemberHealth]
  {
    let local = situation.raft.local
    let names = situation.live + [local]
    entries = Dictionary(names.map { ($0, entries[$0] ?? Entry(heardAt: now)) }) { first, _ in first }
    note(situation.report, of: local, situation, at: now)
    reviewLags(situation, at: now)
    for name in names {
      guard let entry = entries[name], let head = entry.report?.head, let divergedSince = entry.divergedSince else { continue }
      // Wait until a majority has confirmed this leader again, since the member may simply be following a newer one.
      let isLeaderConfirmed: Bool = (situation.raft.confirmedAt ?? .zero) > divergedSince
      guard isLeaderConfirmed, now >= entry.nextWarning else { continue }
      entries[name]?.nextWarning = now + HealthLimits.freshness
      effects.append(.send(.diverged(head), to: [name]))
    }
    func rank(_ member: MemberHealth) -> Int {
      guard member.isFit else { return 0 }
      return situation.raft.configuration.isVoter(member.name) ? 1 : 2
    }
    return entries.map { Self.judge($0.key, $0.value, memberTimeout: situation.memberTimeout, at: now) }
      .sorted { (rank($0), $0.name) < (rank($1), $1.name) }
  }

  /// A member that is reported as lagging stays so, whatever progress it makes, until it is at most one poll behind.
  private mutating func reviewLags(_ situation: HealthPoll.Situation, at now: Instant) {
    let revision: UInt64 = situation.state.revision.number
    let previous: UInt64 = exchange(&reviewedRevision, with: revision)
    for index in entries.indices {
      entries.values[index].compare(with: revision, at: now)
      guard let behind = entries.values[index].behind, now - behind.since >= situation.memberTimeout else { continue }
      entries.values[index].behind = (max(behind.revision, previous), behind.since)
    }
  }

  private static func judge(_ name: NodeName, _ entry: Entry, memberTimeout: Duration, at now: Instant) -> MemberHealth {
    let troubles: [(trouble: MemberHealth.Trouble, duration: Duration)] = [
      (.cutOff, now - entry.heardAt), (.diverged, now - (entry.divergedSince ?? now)),
      (.lagging, now - (entry.behind?.since ?? now)),
    ]
    let found = troubles.first { $0.duration >= memberTimeout }
    return MemberHealth(
      name: name, report: entry.report, silence: now - entry.heardAt, trouble: found?.trouble,
      duration: found?.duration ?? .zero)
  }
}
