import Consensus
import Networking
import Primitives

/// Runs the health poll over the links, and keeps the resulting cluster health. Confined to the control loop.
final class HealthPollDriver: TimerHandler {
  struct Outputs {
    var situation: () -> HealthPoll.Situation?
    var send: (_ message: [UInt8], _ node: NodeName) -> Void
    var takeState: (NodeName) -> Void
    /// `isSignificant` is true if more than timings and counters have changed.
    var healthChanged: (_ isSignificant: Bool) -> Void
  }

  private(set) var health = ClusterHealth()
  private(set) var fault: StorageFault?
  private let loop: EventLoop
  private let raft: RaftDriver
  private let outputs: Outputs
  private var core = HealthPoll(at: EventLoop.monotonicNow())
  private var slowestFollower: Duration = .zero
  private var timer: TimerToken?

  init(loop: EventLoop, raft: RaftDriver, outputs: Outputs) {
    self.loop = loop
    self.raft = raft
    self.outputs = outputs
  }

  func start() { timer = loop.schedule(at: EventLoop.monotonicNow(), self) }

  func stop() {
    if let timer = timer.take() { loop.cancel(timer) }
  }

  /// The extra time that Raft's timeouts allow for slow disks. On a leader this includes the followers' disks.
  var diskGracePeriod: Duration { DiskWatch.gracePeriod(forSyncOf: max(raft.disk.watch.lastSync, slowestFollower)) }

  /// Brings the next tick forward to now, unless the driver is stopped.
  func lookNow() {
    guard timer != nil else { return }
    stop()
    start()
  }

  func timerFired(_ token: TimerToken) {
    feed(.tick)
    raft.probeDisk()
    // The tick may have armed a timer through `lookNow`, so cancel that one first.
    stop()
    timer = loop.schedule(at: core.nextDeadline, self)
  }

  func receive(_ bytes: [UInt8], from peer: NodeName, speaksForTheLog: Bool) {
    guard let message = try? HealthPollMessage(decoding: bytes) else { return }
    switch message {
    case .ask, .answer: feed(.received(message, from: peer), updatesHealth: false)
    case .call, .diverged: if speaksForTheLog { feed(.received(message, from: peer)) }
    }
  }

  private func feed(_ input: HealthPoll.Input, updatesHealth: Bool = true) {
    guard let situation = outputs.situation() else { return }
    let now = EventLoop.monotonicNow()
    var effects: [HealthPoll.Effect] = []
    core.handle(input, in: situation, at: now, into: &effects)
    for effect in effects {
      switch effect {
      case .send(let message, let nodes):
        let bytes = message.encoded()
        for node in nodes { outputs.send(bytes, node) }
      case .takeState(let leader): outputs.takeState(leader)
      case .transferLeadership(let voter): raft.feed(.transferLeadership(to: voter))
      }
    }
    guard updatesHealth else { return }
    slowestFollower = core.slowestSync(among: situation.raft.configuration.voters)
    let before = exchange(&health, with: core.health(in: situation, at: now))
    let faultBefore = exchange(&fault, with: situation.report.fault)
    let outageBeganOrEnded: Bool = (before.outage == nil) != (health.outage == nil)
    let refusalsChanged: Bool = before.pollResult.refusals != health.pollResult.refusals
    let votingChanged: Bool = faultBefore?.stopsVoting != fault?.stopsVoting
    outputs.healthChanged(outageBeganOrEnded || refusalsChanged || votingChanged)
  }
}
