import Consensus
import Membership
import Primitives

/// The health poll and what follows from it, as `HealthPollDriver` and `ClusterCore` have them.
extension NodeCluster {
  enum FencingReason { case copy, formerVoter, diverged }

  mutating func pollHealth(_ index: Int) {
    guard let process = nodes[index].process else { return }
    feedHealthPoll(index, .tick)
    process.nextCall = process.healthPoll.nextDeadline
    let isVoter = process.raft.status.configuration.isVoter(nodes[index].name)
    if process.takesPart, process.watch.isProbeDue(isVoter: isVoter, at: clock(index)) { giveToDisk(nil, on: index) }
  }

  mutating func leadershipChanged(_ index: Int) {
    guard let process = nodes[index].process else { return }
    if process.raft.knownLeader != nil { process.heard = nil }
    process.nextCall = clock(index)
  }

  mutating func receiveHealthPoll(_ bytes: [UInt8], of generation: Generation, from peer: NodeName, at index: Int) {
    guard let message = try? HealthPollMessage(decoding: bytes), let own = nodes[index].process?.control.generation else {
      return checker.note("codecs", "a message of the health poll does not decode")
    }
    switch message {
    case .ask, .answer: feedHealthPoll(index, .received(message, from: peer), updatesHealth: false)
    case .call, .diverged: if generation >= own { feedHealthPoll(index, .received(message, from: peer)) }
    }
  }

  private mutating func feedHealthPoll(_ index: Int, _ input: HealthPoll.Input, updatesHealth: Bool = true) {
    guard let process = nodes[index].process else { return }
    let situation = process.situation(at: clock(index))
    var effects: [HealthPoll.Effect] = []
    process.healthPoll.handle(input, in: situation, at: clock(index), into: &effects)
    for effect in effects {
      switch effect {
      case .send(let message, let peers):
        let bytes = message.encoded()
        for peer in peers { send(.rollCall(bytes), from: index, to: peer) }
      case .takeState(of: nodes[index].name): giveUpHistory(index, for: process.control)
      case .takeState(let leader): feedObserver(index, .diverged(from: leader))
      case .transferLeadership(let voter): feedRaft(index, .transferLeadership(to: voter))
      }
    }
    guard updatesHealth else { return }
    process.slowestFollower = process.healthPoll.slowestSync(among: situation.raft.configuration.voters)
    process.health = process.healthPoll.health(in: situation, at: clock(index))
  }

  // MARK: Other histories

  mutating func withdraw(_ index: Int, as reason: FencingReason) {
    guard let process = nodes[index].process, process.withdrawal == nil else { return }
    narrate("\(nodes[index].name) at \(nodes[index].address.host) withdraws: \(reason)")
    process.withdrawal = reason
    leaveConsensus(index)
    if reason == .copy { nodes[index].disk.isMarkedAsCopy = true }
  }

  mutating func giveUpHistory(_ index: Int, for state: ControlState) {
    guard let process = nodes[index].process, process.withdrawal == nil else { return }
    checker.note("one history", "\(nodes[index].name) had parted from the voters")
    narrate("\(nodes[index].name) gives up \(process.control.applied) for \(state.applied)")
    counts.historiesGivenUp += 1
    withdraw(index, as: .diverged)
    let time = generator.duration(in: .milliseconds(50) ... .seconds(1))
    queue.add(.takesHistory(index, life: nodes[index].life, state), at: now + time)
  }

  mutating func restart(_ index: Int, with state: ControlState) {
    end(index)
    let name = nodes[index].name
    nodes[index].disk.replaceHistory(by: state, of: name)
    start(index)
  }

  /// As `mesh-node cluster recover-quorum --yes`, between a stop and a start of the node.
  mutating func recoverQuorum(on index: Int) {
    narrate("the quorum is recovered on \(nodes[index].name)")
    checker.expectsOneHistory = false
    let states = up.filter { areLinked(index, $0) }.compactMap { nodes[$0].process?.control }
    do {
      restart(index, with: try QuorumRecovery(log: nodes[index].disk.raft, states: states).state(of: nodes[index].name))
    } catch {
      checker.note("recovery", "\(error)")
    }
  }

  /// As `FormerVoterRemoval`.
  mutating func forgetFormerVoters(_ index: Int) {
    guard let process = nodes[index].process, process.raft.isLeader, clock(index) - process.startedAt > .seconds(3) else {
      return
    }
    for name in QuorumRecovery.unforgotten(in: process.control) { propose(.forgetNode(name), by: index) }
  }
}

extension NodeCluster.Process {
  var takesPart: Bool { fault == nil && withdrawal == nil }
  var diskGracePeriod: Duration { DiskWatch.gracePeriod(forSyncOf: max(watch.lastSync, slowestFollower)) }
  var isReady: Bool { withdrawal == nil && (raft.isLeader || links.exclusion == nil) }

  func leaderFromOutside(at now: Instant) -> NodeName? {
    guard !raft.isLeader, let heard, now - heard.at < .seconds(10) else { return nil }
    return heard.leader
  }

  /// As `ClusterCore.raftStatus`.
  private func status(at now: Instant) -> RaftStatus {
    let own = raft.status
    let leader = leaderFromOutside(at: now)
    let isOutside =
      leader != nil || own.configuration.voters.isEmpty || control.applied.index > own.last.index && own.leader == nil
    return isOutside ? own.following(leader: leader, configuration: control.configuration) : own
  }

  fileprivate func situation(at now: Instant) -> HealthPoll.Situation {
    let report = MemberReport(
      head: control.head, revisionServed: control.revision.number, sync: watch.lastSync, fault: fault ?? watch.fault(at: now))
    let live = swim.members.filter { $0.state.isLive && $0.name != raft.local }.map(\.name)
    var situation = HealthPoll.Situation(raft: status(at: now), state: control, recent: recent, report: report, live: live)
    situation.report.waiting = watch.waiting(at: now)
    situation.refusals = links.refusals.lasting(at: now)
    situation.gracePeriod = swim.gracePeriod(at: now)
    situation.logCoversState = raft.covers(control.applied)
    return situation
  }

  /// Whether its view says that nothing can be changed here, as `ClusterView.quorum` does.
  func reportsOutage(at now: Instant) -> Bool {
    let configuration = status(at: now).configuration
    let running = configuration.voters.count { swim.member($0)?.state.isLive == true }
    return health.outage != nil || !isReady || running < configuration.quorum
  }
}
