import Consensus
import Primitives

/// Writes of the log and their faults, as `WatchedDisk` and `RaftDriver` have them.
extension NodeCluster {
  /// - Parameter persistence: nil for a probe.
  mutating func giveToDisk(_ persistence: Persistence?, on index: Int) {
    guard let process = nodes[index].process else { return }
    process.watch.began(at: clock(index))
    process.diskJobs.append(persistence)
    if process.diskJobs.count == 1 { beginDiskJob(index) }
  }

  private mutating func beginDiskJob(_ index: Int) {
    guard let process = nodes[index].process, let job = process.diskJobs.first else { return }
    let time = generator.duration(in: faults.writeDelay) + nodes[index].syncTime * (job == nil ? 1 : 2)
    process.diskJobSince = now
    queue.add(.written(index, life: nodes[index].life, job), at: max(now, nodes[index].diskStalledUntil) + time)
  }

  mutating func written(_ index: Int, life: Int, _ persistence: Persistence?) {
    guard nodes[index].life == life, let process = nodes[index].process else {
      // The crash came first: the write may have reached the disk all the same, if no later life wrote since.
      if let persistence, nodes[index].process == nil, nodes[index].life == life + 1, nodes[index].diskFullUntil <= now {
        nodes[index].disk.log.end(during: persistence, &generator)
      }
      return
    }
    process.watch.ended(after: now - process.diskJobSince, at: clock(index))
    process.diskJobs.removeFirst()
    beginDiskJob(index)
    if persistence != nil { process.isWriting = false }
    if nodes[index].diskFailsUntil > now { return refuse(index, .failed("input/output error")) }
    guard let persistence else { return }
    if nodes[index].diskFullUntil > now { return refuse(index, .full("no space")) }
    nodes[index].disk.write(persistence)
    drain(index)
    proposeGathered(index)
    rearm(index)
  }

  private mutating func refuse(_ index: Int, _ fault: StorageFault) {
    counts.writesRefused += 1
    narrate(fault.sentence(about: nodes[index].name.string))
    nodes[index].process?.fault = fault
    leaveConsensus(index)
    queue.add(.lookForRoom(index, life: nodes[index].life), at: now + .milliseconds(500))
  }

  /// Nothing that was to come after a write may happen.
  mutating func leaveConsensus(_ index: Int) {
    guard let process = nodes[index].process else { return }
    process.effects = []
    process.ledTerm = nil
    feedAssignment(index, .steppedDown)
    feedRaft(index, .withdraw)
    process.waiting = [:]
    process.accepted = [:]
    process.gathered = []
    process.reads = []
    leadershipChanged(index)
    stateChanged(index)
  }

  /// Takes part again with what the disk holds, once there is room.
  mutating func lookForRoom(_ index: Int, life: Int) {
    guard nodes[index].life == life, let process = nodes[index].process, process.withdrawal == nil else { return }
    if case .failed? = process.fault { return }
    guard nodes[index].diskFullUntil <= now else {
      return queue.add(.lookForRoom(index, life: life), at: now + .milliseconds(500))
    }
    process.raft = recoveredRaft(index)
    process.snapshotIndex = nodes[index].disk.raft.snapshot?.position.index ?? .zero
    process.fault = nil
    noteHistory(index)
    narrate("\(nodes[index].name) takes part again")
    stateChanged(index)
    rearm(index)
  }
}
