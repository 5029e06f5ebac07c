import Consensus
import Networking
import Primitives
import Transport

/// Runs the Raft state machine: writes its state on the storage thread, sends its messages over links, and applies committed
/// entries to the control state. Confined to the control loop.
///
/// Effects are carried out strictly in order. Only the storage thread blocks on a write, never the control loop. A slow disk
/// therefore delays only the effects queued behind the write, and the node keeps answering probes.
final class RaftDriver: TimerHandler, TurnHandler {
  struct Outputs {
    var send: (_ message: [UInt8], _ node: NodeName, _ isBulk: Bool) -> Void
    var applied: (AppliedEntry) -> Void
    /// Called just before proposers are notified that their entries have been applied.
    var settling: () -> Void
    var restored: () -> Void
    var leadershipChanged: () -> Void
    /// Called when a storage fault occurs, and with nil when it clears.
    var faultChanged: (StorageFault?) -> Void
    /// Called with the name of a leader whose log contradicts this node's.
    var contradicted: (NodeName) -> Void = { _ in }
    /// Called when the leader has sent a state whose history has diverged from this node's.
    var diverged: (ControlState) -> Void = { _ in }
    var gracePeriod: () -> Duration = { .zero }
  }

  /// The state machine after the last applied entry, which came from the local Raft log or, on an observer, from a peer.
  private(set) var state: ControlState
  /// The entries that this node can send to observers.
  private(set) var recent: RecentEntries
  private var raft: Raft
  /// Creates a Raft server from the state recovered from disk.
  private let makeRaft: (RecoveredState) -> Raft
  private let loop: EventLoop
  private let storage: NodeStorage
  private let outputs: Outputs
  private var timer: TimerToken?

  private var effects: [RaftEffect] = []
  private var nextEffect = 0
  private var isPersisting = false
  private var isPerforming = false
  private var catchUp = CatchUpWatch()
  let disk: WatchedDisk
  /// Why this server has left Raft. It follows as an observer meanwhile, unless it cannot read the log.
  private(set) var fault: StorageFault? { didSet { if fault != oldValue { outputs.faultChanged(fault) } } }
  /// Whether this process has permanently stopped applying log entries.
  private var isFrozen: Bool = false
  private var isStopped = false

  private var nextToken: UInt64 = 0
  private var proposals: [RequestToken: ProposalCompletion] = [:]
  /// The proposals that are in the leader's log and not yet applied, by their index.
  private var accepted: [LogIndex: (term: Term, token: RequestToken)] = [:]
  /// Proposals from this loop iteration or from during a disk write, batched into one write and one message per follower.
  private var gathered: [Gathered] = []
  /// The results that wait for `tellProposers`.
  private var settled: [(completion: ProposalCompletion, result: Result<AppliedEntry, MeshError>)] = []
  private var reads: [RequestToken: ReadCompletion] = [:]
  private var snapshotIndex: LogIndex

  typealias ProposalCompletion = (Result<AppliedEntry, MeshError>) -> Void
  typealias ReadCompletion = (Result<LogIndex, MeshError>) -> Void

  private struct Gathered {
    let proposal: Proposal
    /// The log index that the proposer expects, on which later proposals depend.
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
    // Prefer a saved state that is newer than the Raft snapshot. It holds only committed entries, and may be the only copy.
    if let saved = try? storage.controlState(), saved.applied.index > state.applied.index { state = saved }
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

  /// Tells Raft if the applied state has a history. The cluster then exists, so a node without a log must not bootstrap a new one.
  private func noteHistory() {
    if state.hasHistory { raft.handle(.historyKnown, at: EventLoop.monotonicNow(), into: &effects) }
  }

  func start() { arm() }

  func stop() {
    if let timer = timer.take() { loop.cancel(timer) }
    isStopped = true
    fail(everyoneWith: MeshError(.unavailable, "this node is stopping"))
  }

  var status: RaftStatus { raft.status }
  var isLeader: Bool { raft.isLeader }
  var hasNoCommands: Bool { raft.hasNoCommands }
  var logCoversState: Bool { raft.covers(state.applied) }
  /// False while this node cannot persist votes and entries.
  var takesPart: Bool { fault == nil && !isFrozen }
  func holdsLease(at now: Instant) -> Bool { raft.holdsLease(at: now) }

  // MARK: Requests

  /// The log index that the next proposal will get, provided that this node stays the leader.
  var nextPlace: LogIndex { raft.nextIndex.advanced(by: gathered.count) }

  /// Proposes a command, and passes its committed outcome to `completion`. With `place`, only at that log index.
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

  /// Hands the gathered proposals to Raft. Once one misses the index that it expects, it fails, and so do all later ones that
  /// expect an index, since they may depend on it. Proposals without an expected index always go ahead.
  private func proposeGathered() {
    guard !gathered.isEmpty else { return }
    let list = exchange(&gathered, with: [])
    var next = raft.nextIndex
    var taken: [Proposal] = []
    var isDisplaced = false
    for item in list {
      if let place = item.place, place != next { isDisplaced = true }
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

  /// Requests a revision that includes everything committed before this call. This node must be the leader.
  func readRevision(completion: @escaping ReadCompletion) {
    guard !isStopped, takesPart else { return completion(.failure(MeshError(.unavailable, "this node decides nothing"))) }
    let token = makeToken()
    reads[token] = completion
    feed(.read(token))
  }

  /// Transfers leadership to the most up-to-date follower before this node leaves.
  func transferLeadership() { feed(.transferLeadership(to: nil)) }

  /// Requests a Raft membership change. The result appears later in the Raft configuration.
  func change(_ change: ConfigurationChange) {
    proposeGathered()
    feed(.changeConfiguration(makeToken(), change))
  }

  /// Applies committed entries that were pulled from another node.
  func follow(_ entries: [LogEntry]) {
    for entry in entries { take(entry) }
    tellProposers()
    noteHistory()
  }

  /// Installs a full state snapshot received from a voter.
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
    if bytes.count >= ClusterLimits.catchUpMessageBytes { catchUp.noteLargeMessage(at: EventLoop.monotonicNow()) }
    feed(.received(message, from: peer))
  }

  /// Whether the leader is bringing this node up to date through Raft. If the disk hangs, the leader soon stops sending.
  func isCatchingUp(at now: Instant) -> Bool {
    catchUp.isUnderWay(at: now) && fault == nil && raft.status.configuration.contains(raft.local)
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
    guard !isStopped else {
      timer = nil
      return
    }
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

  /// Stops this process from taking part in Raft, and leaves its state unchanged.
  func freeze(because reason: String) {
    isFrozen = true
    withdraw(because: reason)
  }

  /// Leaves Raft as if this server had crashed: all effects waiting for a write are dropped (`RaftEffect`'s contract).
  private func withdraw(because reason: String) {
    effects.removeAll()
    nextEffect = 0
    feed(.withdraw)
    // Notify explicitly, because the dropped effects may have included the loss of leadership.
    outputs.leadershipChanged()
    fail(everyoneWith: MeshError(.unavailable, "\(reason); the change may come into force all the same"))
  }

  /// Leaves Raft: for good if the disk has failed, and until there is room again if it is only full.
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

  /// Restarts Raft from the state on disk, once the disk has free space.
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
    // An entry that this node proposed at this index in an earlier term was overwritten, so fail that proposal.
    if let displaced { proposals.removeValue(forKey: displaced.token)?(.failure(Self.lost)) }
  }

  private static let lost = MeshError(
    .conflict, "another leader's entry took this one's place; nothing was changed", retryable: true)

  /// Decides the proposal that was accepted at this entry's index. It has succeeded only if the entry is of the same term.
  private func settle(_ result: AppliedEntry) {
    guard let waiting = accepted.removeValue(forKey: result.position.index),
      let completion = proposals.removeValue(forKey: waiting.token)
    else { return }
    settled.append((completion, waiting.term == result.position.term ? .success(result) : .failure(Self.lost)))
  }

  /// Notifies proposers once the whole committed batch is applied and visible.
  private func tellProposers() {
    guard !settled.isEmpty else { return }
    outputs.settling()
    for item in exchange(&settled, with: []) { item.completion(item.result) }
  }

  /// Takes a snapshot if one is due. It serialises off the event loop, since a large state would delay heartbeats too long.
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
    // The snapshot covers these proposals' indexes, so it is unknown whether they committed or were overwritten.
    for index in accepted.keys.filter({ $0 <= snapshotIndex }).sorted() {
      guard let waiting = accepted.removeValue(forKey: index) else { continue }
      proposals.removeValue(forKey: waiting.token)?(.failure(Self.unknown))
    }
    outputs.restored()
  }

  private static let unknown = MeshError(
    .timeout, "this node fell behind the other voters; the change may or may not have come into force")

  /// Stops applying entries after an error, because later ones would build on state that this node lacks.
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
