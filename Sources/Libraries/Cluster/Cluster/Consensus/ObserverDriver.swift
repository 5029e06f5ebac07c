import Consensus
import Networking
import Primitives

/// Keeps observers (nodes outside Raft) up to date: the leader announces its log position, observers pull entries, and peers
/// serve the pulls. Confined to the control loop.
final class ObserverDriver: TimerHandler, TurnHandler {
  struct Outputs {
    var send: (_ message: [UInt8], _ node: NodeName, _ isBulk: Bool) -> Void
    /// Live members besides this node, sorted.
    var peers: () -> [NodeName]
    var apply: ([LogEntry]) -> Void
    var install: (ControlState) -> Void
    /// Called with the voters' state when its history has diverged from this node's.
    var diverged: (ControlState) -> Void
    /// Called when a new leader announces itself, and when the known one has fallen silent.
    var leaderHeard: () -> Void
    var gracePeriod: () -> Duration = { .zero }
  }

  private let loop: EventLoop
  private let local: NodeName
  private let raft: RaftDriver
  private let outputs: Outputs
  private var observer: Observer
  private var states = StateServer()
  private var pacer = PullPacer()
  /// The number of worker nodes that were excluded when the observer's peers were last chosen.
  private var workerCount = 0
  private var timer: TimerToken?
  private var nextAnnouncement = Instant.zero
  private var isAnnouncing = false
  /// The leader that last announced its log position, and when.
  private var heard: (leader: NodeName, at: Instant)?
  private(set) var rejectedPeers: UInt64 = 0

  init(loop: EventLoop, local: NodeName, raft: RaftDriver, seed: UInt64, outputs: Outputs) {
    self.loop = loop
    self.local = local
    self.raft = raft
    self.outputs = outputs
    observer = Observer(local: local, seed: seed)
  }

  func start() { arm() }

  func stop() {
    if let timer = timer.take() { loop.cancel(timer) }
  }

  /// The leader that this node follows as an observer, as long as its announcements keep arriving.
  var leader: NodeName? {
    guard let heard, EventLoop.monotonicNow() - heard.at < ClusterLimits.leaderSilence + outputs.gracePeriod() else {
      return nil
    }
    return heard.leader
  }

  /// Called once this node takes part in Raft, because the leader that it observed may have handed over to it.
  func forgetLeader() { heard = nil }

  func peersChanged() {
    let peers = outputs.peers()
    if let leader = heard?.leader, !peers.contains(leader) { heard = nil }
    // Worker nodes are not trusted about the log, so never pull from them.
    workerCount = raft.state.rights.workers.count
    feed(.peers(peers.filter { !raft.state.rights.isWorker($0) }))
  }

  func use(sources: [NodeName]?) { observer.linked = sources }

  /// Sends the log position to a new or reconnected peer, which may have missed the last announcement.
  func greet(_ peer: NodeName) {
    if raft.isLeader, !participants.contains(peer) { send(.head(raft.state.head), to: peer) }
  }

  /// Announces the log position to observers, once for all entries applied in this event loop iteration.
  func announce() {
    guard raft.isLeader, !isAnnouncing else { return }
    isAnnouncing = true
    loop.atEndOfTurn(self)
  }

  func turnEnded() {
    isAnnouncing = false
    announceNow()
  }

  private func announceNow() {
    nextAnnouncement = EventLoop.monotonicNow() + ClusterLimits.headInterval
    guard raft.isLeader else { return }
    let members = participants
    let message = CatchUpMessage.head(raft.state.head).encoded()
    for peer in outputs.peers() where !members.contains(peer) { outputs.send(message, peer, false) }
  }

  /// The nodes that receive the log through Raft. A member with a full disk temporarily follows as an observer.
  private var participants: Set<NodeName> {
    let status = raft.status
    return Set(status.configuration.members).subtracting(status.absentMembers(at: EventLoop.monotonicNow()))
  }

  func takeState(of leader: NodeName) { feed(.diverged(from: leader)) }

  /// Handles a peer's catch-up message.
  ///
  /// - Parameters:
  ///   - generation: the peer's cluster generation. If it is later than this node's, the peer is believed even if not a known voter.
  ///   - isPaced: whether the peer's pulls are rate-limited, as they are unless it is a control node.
  func receive(_ bytes: [UInt8], from peer: NodeName, of generation: Generation, isPaced: Bool) {
    guard let message = try? CatchUpMessage(decoding: bytes) else { return }
    if workerCount != raft.state.rights.workers.count { peersChanged() }
    let now = EventLoop.monotonicNow()
    switch message {
    case .pull, .pullState:
      if !isPaced || pacer.admits(message, from: peer, at: now) {
        respond(to: message, of: peer, isPaced: isPaced)
      } else {
        // The pacer keeps the pull, and the timer answers it when it is due.
        arm()
      }
    case .askHead: respond(to: message, of: peer, isPaced: false)
    case _ where generation < raft.state.generation: break
    case .head:
      // An unknown sender is believed if it leads a recovered cluster, or if all voters that this node knows are down.
      let isSuccessor = generation > raft.state.generation || (!raft.isLeader && observer.believesUnknownLeader(voters: voters))
      if isSuccessor || believesAnyone || voters.contains(peer) {
        let isNew = heard?.leader != peer
        heard = (peer, now)
        if isNew { outputs.leaderHeard() }
      }
      feed(.received(message, from: peer), believingSender: isSuccessor)
    case .entries, .unavailable, .state, .reached: feed(.received(message, from: peer))
    }
  }

  private func respond(to request: CatchUpMessage, of peer: NodeName, isPaced: Bool) {
    // A worker node serves no pulls. The peer only asks because its log does not yet show that this is a worker.
    guard !raft.state.rights.isWorker(local) else { return }
    let now = EventLoop.monotonicNow()
    let response: CatchUpMessage =
      switch request {
      case .pull(let after, let through): raft.recent.answer(after: after, through: through)
      case .pullState(let index, let offset):
        states.answer(at: index, offset: offset, state: raft.state, now: now, keepsBytes: isPaced)
      default: .reached(raft.state.head)
      }
    let bytes = response.encoded()
    if isPaced { pacer.responded(to: peer, bytes: bytes.count, at: now) }
    outputs.send(bytes, peer, response.isBulk)
  }

  private var voters: [NodeName] {
    observer.voters(applied: raft.state.configuration.voters, logged: raft.status.configuration.voters)
  }
  /// A node without state knows no voters yet, so it trusts any authenticated peer.
  private var believesAnyone: Bool { voters.isEmpty }

  private func feed(_ input: Observer.Input, believingSender: Bool = false) {
    var effects: [Observer.Effect] = []
    observer.gracePeriod = outputs.gracePeriod()
    observer.isFedByRaft = raft.isCatchingUp(at: EventLoop.monotonicNow())
    observer.handle(
      input, state: raft.state, voters: voters, believesAnyone: believesAnyone || believingSender, at: EventLoop.monotonicNow(),
      into: &effects)
    for effect in effects {
      switch effect {
      case .send(let message, let peer): send(message, to: peer)
      case .apply(let entries): outputs.apply(entries)
      case .install(let state, let diverged):
        if diverged { outputs.diverged(state) } else { outputs.install(state) }
      case .distrusted: rejectedPeers &+= 1
      }
    }
    arm()
  }

  private func send(_ message: CatchUpMessage, to peer: NodeName) { outputs.send(message.encoded(), peer, message.isBulk) }

  private func arm() {
    if let timer { loop.cancel(timer) }
    timer = loop.schedule(
      at: min(observer.nextDeadline, pacer.nextDeadline, EventLoop.monotonicNow() + ClusterLimits.headInterval), self)
  }

  func timerFired(_ token: TimerToken) {
    timer = nil
    let now = EventLoop.monotonicNow()
    states.expire(at: now)
    for (peer, pull) in pacer.takeDue(at: now) { respond(to: pull, of: peer, isPaced: true) }
    if heard != nil, leader == nil {
      heard = nil
      outputs.leaderHeard()
    }
    if now >= nextAnnouncement { announceNow() }
    feed(.tick)
  }
}
