import Consensus
import Networking
import Primitives
import Transport

/// Runs the Raft core: persists on the storage thread, sends over links, applies to the control state. Confined to the
/// control loop.
///
/// Effects are carried out strictly in order. A write waits on the storage thread, never here: a slow disk delays only
/// what depends on it, and the node goes on answering probes.
final class RaftDriver: TimerHandler, TurnHandler {
  struct Outputs {
    var send: (_ message: [UInt8], _ node: NodeName, _ isBulk: Bool) -> Void
    var applied: (AppliedEntry) -> Void
    /// Proposers are about to be told that their entries are applied.
    var settling: () -> Void
    var restored: () -> Void
    var leadershipChanged: () -> Void
    /// Nil when the fault is over.
    var faultChanged: (StorageFault?) -> Void
    /// The log of that leader contradicts this node's.
    var contradicted: (NodeName) -> Void = { _ in }
    /// The leader has sent this state, which is of another history.
    var diverged: (ControlState) -> Void = { _ in }
    var gracePeriod: () -> Duration = { .zero }
  }

  /// The state after the last applied entry: of this node's log, or pulled from others while it takes no part in the log.
  private(set) var state: ControlState
  /// The entries that this node can send to observers.
  private(set) var recent: RecentEntries
  private var raft: Raft
  /// Makes a server of what the disk holds.
  private let makeRaft: (RecoveredState) -> Raft
  private let loop: EventLoop
  private let storage: NodeStorage
  private let outputs: Outputs
  private var timer: TimerToken?

  private var effects: [RaftEffect] = []
  private var nextEffect = 0
  private var isPersisting = false
  private var isPerforming = false
  let disk: WatchedDisk
  /// Why this server has left the consensus. Unless it cannot read the log, it follows from outside meanwhile.
  private(set) var fault: StorageFault? { didSet { if fault != oldValue { outputs.faultChanged(fault) } } }
  /// The state takes no more entries in this process.
  private var isFrozen: Bool = false
  private var isStopped = false

  private var nextToken: UInt64 = 0
  private var proposals: [RequestToken: ProposalCompletion] = [:]
  private var accepted: [LogIndex: (term: Term, token: RequestToken)] = [:]
  /// Proposals of this turn, and those that came while the disk wrote: they share one write and one message to each follower.
  private var gathered: [Gathered] = []
  private var settled: [(completion: ProposalCompletion, result: Result<AppliedEntry, MeshError>)] = []
  private var reads: [RequestToken: ReadCompletion] = [:]
  private var snapshotIndex: LogIndex

  typealias ProposalCompletion = (Result<AppliedEntry, MeshError>) -> Void
  typealias ReadCompletion = (Result<LogIndex, MeshError>) -> Void

  private struct Gathered {
    let proposal: Proposal
    /// Where its proposer expects it, and what comes after it builds on that.
    let place: LogIndex?
  }

  /// Throws when the recovered snapshot cannot be read by this version.
  init(
    loop: EventLoop, local: NodeName, cluster: ClusterTag, configuration: ClusterConfiguration,
    storage: NodeStorage, seed: UInt64, outputs: Outputs
  ) throws(ControlStateError) {
    self.loop = loop
    self.storage = storage
    self.outputs = outputs
    disk = WatchedDisk(storage, on: loop)
    state =
      try storage.recovered.snapshot.map { (snapshot) throws(ControlStateError) in try ControlState(restoring: snapshot.state) }
      ?? ControlState()
    // Applied entries are committed: a later state than the log's snapshot is as good, and may be all there is.
    if let known = try? storage.controlState(), known.applied.index > state.applied.index { state = known }
    recent = RecentEntries(after: state.head)
    snapshotIndex = storage.recovered.snapshot?.position.index ?? .zero
    var seeds = SeededGenerator(seed: seed)
    let makeRaft = { (recovered: RecoveredState) in
      Raft(
        local: local, cluster: cluster, recovered: recovered, configuration: configuration, seed: seeds.next(),
        now: EventLoop.monotonicNow())
    }
    self.makeRaft = makeRaft
    raft = makeRaft(storage.recovered)
    noteHistory()
  }

  /// State from other nodes proves that a history exists: a node without a log of its own then starts none.
  private func noteHistory() {
    if state.applied.index > .zero { raft.handle(.historyKnown, at: EventLoop.monotonicNow(), into: &effects) }
  }

  func start() { arm() }

  func stop() {
    if let timer = timer.take() { loop.cancel(timer) }
    isStopped = true
    fail(everyoneWith: MeshError(.unavailable, "this node is stopping"))
  }

  var status: RaftStatus { raft.status }
  var isLeader: Bool { raft.isLeader }
  var logCoversState: Bool { raft.covers(state.applied) }
  /// False while this node's disk lets it promise nothing.
  var takesPart: Bool { fault == nil && !isFrozen }
  func holdsLease(at now: Instant) -> Bool { raft.holdsLease(at: now) }

  // MARK: Requests

  /// Where the next proposal comes to stand, unless this node ceases to lead.
  var nextPlace: LogIndex { raft.nextIndex.advanced(by: gathered.count) }

  /// Proposes a command; `completion` gets what the committed entry did. With a place it is proposed there or not at all.
  func propose(_ command: ControlCommand, at place: LogIndex? = nil, completion: @escaping ProposalCompletion) {
    guard !isStopped else { return completion(.failure(MeshError(.unavailable, "this node is stopping"))) }
    guard proposals.count < ClusterLimits.proposalsWaitingMax else {
      return completion(.failure(MeshError(.overloaded, "too many changes wait for the voters")))
    }
    let bytes: [UInt8]
    do { bytes = try command.checkedBytes() } catch { return completion(.failure(error)) }
    let token = makeToken()
    proposals[token] = completion
    if gathered.isEmpty { loop.atEndOfTurn(self) }
    gathered.append(Gathered(proposal: Proposal(token: token, command: bytes), place: place))
  }

  func turnEnded() {
    // Proposals that arrive during a disk write go into the next one, together.
    if !isPersisting { proposeGathered() }
  }

  private func proposeGathered() {
    guard !gathered.isEmpty else { return }
    let list = exchange(&gathered, with: [])
    var next = raft.nextIndex
    var taken: [Proposal] = []
    var isDisplaced = false
    for item in list {
      isDisplaced = isDisplaced || (item.place.map { $0 != next } ?? false)
      if isDisplaced, item.place != nil {
        proposals.removeValue(forKey: item.proposal.token)?(.failure(Self.displaced))
      } else {
        taken.append(item.proposal)
        next = next.next
      }
    }
    feed(.propose(taken))
  }

  private static let displaced = MeshError(.conflict, "another entry came first; nothing was changed", retryable: true)

  /// Asks for the revision that holds all that was decided before this call; this node has to lead.
  func readRevision(completion: @escaping ReadCompletion) {
    guard !isStopped, takesPart else { return completion(.failure(MeshError(.unavailable, "this node decides nothing"))) }
    let token = makeToken()
    reads[token] = completion
    feed(.read(token))
  }

  /// Hands leadership to the follower that is furthest, before this node leaves.
  func transferLeadership() { feed(.transferLeadership(to: nil)) }

  /// Asks for a change of the members; what comes of it is seen in the configuration.
  func change(_ change: ConfigurationChange) {
    proposeGathered()
    feed(.changeConfiguration(makeToken(), change))
  }

  /// Takes committed entries that another node gave.
  func follow(_ entries: [LogEntry]) {
    for entry in entries { take(entry) }
    tellProposers()
    noteHistory()
  }

  /// Takes a whole state that a voter gave.
  func follow(_ whole: ControlState) {
    guard !isFrozen else { return }
    state = whole
    recent = RecentEntries(after: whole.head)
    noteHistory()
    outputs.restored()
  }

  func receive(_ bytes: [UInt8], from peer: NodeName) {
    guard effects.count - nextEffect < ClusterLimits.effectsWaitingMax, let message = try? RaftMessage(decoding: bytes) else {
      return
    }
    feed(.received(message, from: peer))
  }

  func feed(_ input: RaftInput) {
    raft.gracePeriod = outputs.gracePeriod()
    raft.handle(input, at: EventLoop.monotonicNow(), into: &effects)
    perform()
    arm()
  }

  private func makeToken() -> RequestToken {
    nextToken &+= 1
    return RequestToken(nextToken)
  }

  private func arm() {
    if let timer { loop.cancel(timer) }
    guard !isStopped else { return timer = nil }
    let deadline = raft.nextDeadline
    timer = deadline == .distantFuture ? nil : loop.schedule(at: deadline, self)
  }

  func timerFired(_ token: TimerToken) {
    timer = nil
    feed(.tick)
  }

  // MARK: Effects

  /// Carries out effects until one has to wait for the disk.
  private func perform() {
    guard !isPerforming else { return }
    isPerforming = true
    defer { isPerforming = false }
    while !isPersisting, nextEffect < effects.count {
      let effect = effects[nextEffect]
      nextEffect += 1
      perform(effect)
    }
    if nextEffect == effects.count {
      effects.removeAll(keepingCapacity: true)
      nextEffect = 0
    }
  }

  private func perform(_ effect: RaftEffect) {
    switch effect {
    case .persist(let persistence): persist(persistence)
    case .send(let message, let node): outputs.send(message.encoded(), node, message.isBulk)
    case .apply(let entries): apply(entries)
    case .installSnapshot(let snapshot): install(snapshot)
    case .becameLeader, .steppedDown, .leaderChanged, .configurationChanged: outputs.leadershipChanged()
    case .accepted(let token, let position): accept(token, at: position)
    case .rejected(let token, let reason): reject(token, reason)
    // An earlier effect has applied all entries up to the index of the read.
    case .readReady(let token, _): reads.removeValue(forKey: token)?(.success(state.revision))
    case .diverged(let leader):
      withdraw(because: "the log of this node contradicts the leader's")
      outputs.contradicted(leader)
      reopen(ClusterLimits.roomBackoff)
    }
  }

  private func persist(_ persistence: Persistence) {
    isPersisting = true
    disk.write(persistence) { [self] error in
      isPersisting = false
      if let error { return diskFailed(error) }
      perform()
      if !isPersisting { proposeGathered() }
      arm()
    }
  }

  // MARK: Leaving the consensus

  func probeDisk() {
    guard takesPart, !isStopped else { return }
    disk.probeIfDue(isVoter: raft.status.configuration.isVoter(raft.local)) { [self] error in
      if let error, !isStopped { diskFailed(error) }
    }
  }

  /// Ends this process's part in the log, and keeps its state as it is.
  func freeze(because reason: String) {
    isFrozen = true
    withdraw(because: reason)
  }

  /// For the others it is as if this server had crashed: nothing happens that was to follow a write (`RaftEffect`'s contract).
  private func withdraw(because reason: String) {
    effects.removeAll()
    nextEffect = 0
    feed(.withdraw)
    // The notice of the lost leadership may be among the effects that were dropped.
    outputs.leadershipChanged()
    fail(everyoneWith: MeshError(.unavailable, "\(reason); the change may come into force all the same"))
  }

  private func diskFailed(_ error: any Error) {
    guard case .full(_, let detail)? = error as? StorageError else {
      withdraw(because: "the disk of this node has failed")
      fault = .failed("\(error)")
      return
    }
    guard fault == nil else { return }
    withdraw(because: "the disk of this node is full")
    fault = .full(detail)
    reopen(ClusterLimits.roomBackoff)
  }

  /// Begins anew with what the disk holds, once that has room.
  private func reopen(_ backoff: Backoff) {
    var backoff = backoff
    let delay = backoff.next()
    loop.schedule(after: delay) { [weak self, backoff] in
      guard let self, !isStopped else { return }
      let done = LoopBound(self, on: loop)
      storage.recover { result in done.loop.post { done.value.reopened(result, backoff) } }
    }
  }

  private func reopened(_ result: Result<RecoveredState?, StorageError>, _ backoff: Backoff) {
    if case .failed? = fault { return }
    guard !isStopped, !isFrozen, raft.status.state == .stopped else { return }
    switch result {
    case .success(nil), .failure(.full): reopen(backoff)
    case .failure(let error): diskFailed(error)
    case .success(let recovered?):
      raft = makeRaft(recovered)
      noteHistory()
      snapshotIndex = recovered.snapshot?.position.index ?? .zero
      fault = nil
      arm()
    }
  }

  // MARK: Applying

  private func apply(_ entries: [LogEntry]) {
    // Entries that were pulled from other nodes before this node's log had them are not applied twice.
    for entry in entries where entry.index > state.applied.index { take(entry) }
    tellProposers()
    compactIfDue()
  }

  private func take(_ entry: LogEntry) {
    guard !isFrozen else { return }
    let result: AppliedEntry
    do { result = try state.apply(entry) } catch { return stopApplying(error) }
    recent.append(entry, history: state.history)
    settle(result)
    outputs.applied(result)
  }

  private func accept(_ token: RequestToken, at position: LogPosition) {
    let displaced = accepted.updateValue((position.term, token), forKey: position.index)
    // This node led before and its entry at this index was replaced while it did not: that one is lost.
    if let displaced { proposals.removeValue(forKey: displaced.token)?(.failure(Self.lost)) }
  }

  private static let lost = MeshError(
    .conflict, "another leader's entry took this one's place; nothing was changed", retryable: true)

  private func settle(_ result: AppliedEntry) {
    guard let waiting = accepted.removeValue(forKey: result.position.index),
      let completion = proposals.removeValue(forKey: waiting.token)
    else { return }
    settled.append((completion, waiting.term == result.position.term ? .success(result) : .failure(Self.lost)))
  }

  /// Once everything that was decided together is applied and can be seen.
  private func tellProposers() {
    guard !settled.isEmpty else { return }
    outputs.settling()
    for item in exchange(&settled, with: []) { item.completion(item.result) }
  }

  /// Serializes the state off the loop: with many objects that takes longer than a leader may be silent.
  private func compactIfDue() {
    let applied = state.applied.index
    guard applied <= raft.commitIndex, applied.number >= snapshotIndex.number &+ UInt64(ClusterLimits.entriesBetweenSnapshots)
    else { return }
    snapshotIndex = applied
    let state = state
    let done = LoopBound(self, on: loop)
    storage.stageSnapshot(at: applied) {
      state.snapshot()
    } completion: { bytes, digest in
      done.loop.post {
        guard !done.value.isStopped else { return }
        done.value.feed(.compact(through: applied, state: bytes, digest: digest))
      }
    }
  }

  private func install(_ snapshot: Snapshot) {
    snapshotIndex = snapshot.position.index
    if snapshot.position.index > state.applied.index {
      let arrived: ControlState
      do { arrived = try ControlState(restoring: snapshot.state) } catch { return stopApplying(error) }
      guard arrived.continues(state) else { return outputs.diverged(arrived) }
      state = arrived
      recent = RecentEntries(after: state.head)
    }
    // The entries of these proposals, or others in their place, are inside the snapshot: nobody will say which.
    for index in accepted.keys.filter({ $0 <= snapshotIndex }).sorted() {
      guard let waiting = accepted.removeValue(forKey: index) else { continue }
      proposals.removeValue(forKey: waiting.token)?(.failure(Self.unknown))
    }
    outputs.restored()
  }

  private static let unknown = MeshError(
    .timeout, "this node fell behind the other voters; the change may or may not have come into force")

  /// Later effects would build on a state that this node does not have.
  private func stopApplying(_ error: ControlStateError) {
    freeze(because: error.description)
    fault = .unreadable(error.description)
  }

  private func reject(_ token: RequestToken, _ reason: RejectionReason) {
    proposals.removeValue(forKey: token)?(.failure(MeshError(reason)))
    reads.removeValue(forKey: token)?(.failure(MeshError(reason)))
  }

  private func fail(everyoneWith error: MeshError) {
    let waiting = proposals.sorted { $0.key.number < $1.key.number }.map(\.value)
    let reading = reads.sorted { $0.key.number < $1.key.number }.map(\.value)
    proposals = [:]
    accepted = [:]
    gathered = []
    reads = [:]
    for completion in waiting { completion(.failure(error)) }
    for completion in reading { completion(.failure(error)) }
  }
}
