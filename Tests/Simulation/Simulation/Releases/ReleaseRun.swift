import Consensus
import Membership
import Primitives

/// One seed of trials and canary releases, one after another, in a cluster of whole nodes under all its faults. Then the faults end:
/// each has to end, and all nodes have to agree on how.
///
/// The cores and the log are the product's. Requests, and the judge's questions over links that may be cut, are a model.
public struct ReleaseRun {
  public let seed: UInt64
  public private(set) var violations: [String] = []
  private var stage: ReleaseStage
  private var trials: SimulatedTrials = SimulatedTrials()
  private var canary: SimulatedCanary = SimulatedCanary()

  /// How they have ended, in words.
  public var outcomes: [String] { trials.outcomes + canary.outcomes }
  public var counts: NodeFaultCounts { stage.cluster.counts }
  public var story: [String] { stage.cluster.story + [stage.cluster.summary] }

  public init(seed: UInt64, seconds: Int = 200, tellsStory: Bool = false) {
    self.seed = seed
    var generator = SeededGenerator(seed: seed)
    var faults = NodeFaults.drawn(from: &generator)
    // At the usual pace no process outlives a trial, so most seeds have their faults less often.
    let calm = [1, 6, 20][Int(seed % 3)]
    for interval in [\NodeFaults.crashInterval, \.blackoutInterval, \.changeInterval] {
      faults[keyPath: interval] = faults[keyPath: interval].map { $0 * calm }
    }
    for interval in [\NodeFaults.partitionInterval, \.pauseInterval, \.fullDiskInterval] {
      faults[keyPath: interval] = faults[keyPath: interval].map { $0 * min(calm, 4) }
    }
    faults.clockJumpInterval = faults.clockJumpInterval.map { $0 * calm * calm }
    faults.operators = seed % 4 == 3 ? .workers : .everything
    stage = ReleaseStage(
      cluster: NodeCluster(nodes: 3 + generator.index(below: 3), seed: seed, faults: faults), generator: generator)
    stage.cluster.tellsStory = tellsStory
    stage.cluster.stepsMax *= 20
    for _ in 0..<seconds where stage.cluster.checker.all.isEmpty { tick() }
    stage.cluster.heal()
    for _ in 0..<Self.secondsToEnd where stage.cluster.checker.all.isEmpty && !lacking.isEmpty { tick() }
    violations = stage.cluster.checker.all
    if violations.isEmpty { violations = lacking.map { "convergence: \($0)" } }
  }

  /// The longest trial or release, after a cluster's 60 s to come back.
  private static let secondsToEnd: Int = 180

  private mutating func tick() {
    // Other changes go on, and not all the time, which would only slow the run.
    stage.cluster.isStill = stage.cluster.isQuiet || stage.generator.chance(0.8)
    stage.cluster.run(for: .seconds(1))
    stage.sendDelayed()
    trials.tick(&stage)
    canary.tick(&stage)
  }

  private var lacking: [String] {
    let cluster = stage.cluster
    guard let control = cluster.leader.flatMap({ cluster.nodes[$0].process?.control }) else { return ["no leader"] }
    let differing = cluster.members.filter { cluster.nodes[$0].process?.control.auxiliary.mesh != control.auxiliary.mesh }
    return differing.map { "\(cluster.nodes[$0].name) has other records than the leader" } + trials.lacking(in: control)
      + canary.lacking(in: control) + (stage.hasDelayed ? ["entries are on their way"] : [])
  }
}

/// The cluster as the drivers of trials and releases use it.
struct ReleaseStage {
  var cluster: NodeCluster
  var generator: SeededGenerator
  private var delayed: [(due: Instant, node: Int, life: Int, change: ObjectTransaction)] = []
  private var entries: UInt64 = 0

  init(cluster: NodeCluster, generator: SeededGenerator) { (self.cluster, self.generator) = (cluster, generator) }

  var running: [Int] { cluster.up.filter(cluster.isRunning) }
  var hasDelayed: Bool { !delayed.isEmpty }

  func control(_ index: Int) -> ControlState { cluster.nodes[index].process?.control ?? ControlState() }

  /// Nil unless the node takes itself for the holder of the configuration role.
  func epoch(_ index: Int) -> RoleEpoch? {
    cluster.nodes[index].process?.lease.epoch(of: .configuration, at: cluster.clock(index))
  }

  func members(seenBy index: Int) -> [Member] { cluster.nodes[index].process?.swim.members ?? [] }

  /// The node that answers a remote call.
  mutating func reach(_ name: NodeName, from index: Int) -> Int? {
    guard let peer = cluster.index(of: name), cluster.isRunning(peer) else { return nil }
    if peer == index { return peer }
    return cluster.areLinked(index, peer) && cluster.mayLink(index, peer) && !generator.chance(cluster.faults.loss) ? peer : nil
  }

  /// Some entries are sent seconds later, or then once more as another request: only their preconditions keep them from acting.
  mutating func write(_ records: AuxiliaryChange?, puts: [ObjectPut] = [], by index: Int) {
    guard let epoch = epoch(index) else { return }
    let fate = cluster.isQuiet ? 0 : generator.below(8)
    for isLate in fate == 1 ? [true] : fate == 2 ? [false, true] : [false] {
      entries += 1
      let change = ObjectTransaction(
        puts: puts, id: TransactionID(high: 1, low: entries), epoch: epoch, author: "releases", auxiliary: records)
      let delay = isLate ? generator.duration(in: .seconds(1) ... .seconds(15)) : .zero
      delayed.append((cluster.now + delay, index, cluster.nodes[index].life, change))
    }
    sendDelayed()
  }

  mutating func sendDelayed() {
    let now = cluster.now
    let due = delayed.filter { $0.due <= now }
    delayed.removeAll { $0.due <= now }
    for entry in due where cluster.nodes[entry.node].life == entry.life {
      cluster.submit(ControlCommand.configuration(entry.change).encoded(), .quiet, by: entry.node)
    }
  }

  /// Every version of the records of a kind that a node has had since `seen`, the present ones among them.
  func versions(of kind: String, on index: Int, since seen: inout LogIndex) -> [ObjectRecord] {
    let store = control(index).auxiliary
    let writes = store.history.reversed().prefix { [seen] in $0.index > seen }.filter { $0.key.kind == kind }
    seen = store.revision
    return writes.flatMap { [$0.before, store.records[$0.key]].compactMap(\.self) }
  }

  mutating func broke(_ promise: String, _ detail: String) { cluster.checker.note(promise, detail) }
}
