import Consensus
import Membership
import Primitives

/// A cluster under the faults of real machines, which last long or break Raft's assumptions. Its views have to tell the truth
/// meanwhile, and it has to heal afterwards, by itself or by the remedies that it prints.
public struct MachineRun {
  public enum Fault: String, CaseIterable, Sendable {
    case lostPromise = "voters rolled back after an acknowledged write"
    case rollback = "rollbacks of any hosts"
    case clone = "clones"
    case slowDisks = "slow disks"
    case stalledDisks = "stalled disks"
    case failingDisks = "failing disks"
    case partialPartition = "partial partitions"
    case smallPackets = "paths that lose large packets"
    case recovery = "recoveries whose old voters return"
  }

  private static let step: Duration = .milliseconds(250)
  private static let healingMax: Duration = .seconds(120)

  var cluster: NodeCluster
  var generator: SeededGenerator
  var isWriting: Bool = false
  var hasLostVoters: Bool = false
  /// As they were before the first fault.
  private(set) var firstDisks: [SimulatedDisk] = []
  private var views: ViewChecker = ViewChecker()
  private var events: [String: Int] = [:]

  public var violations: [String] { cluster.checker.all }
  public var story: [String] { cluster.story + [cluster.summary] }
  public var longestSilentOutage: Duration { views.longestSilentOutage }
  public var longestSilentDifference: Duration { views.longestSilentDifference }
  /// How often each fault and remedy came about.
  public var counts: [String: Int] {
    events.merging(["histories given up": cluster.counts.historiesGivenUp, "links jammed": cluster.counts.linksJammed]) { $1 }
  }

  /// - Parameter faults: nil draws two, which come one after the other.
  public init(seed: UInt64, faults: [Fault]? = nil, tellsStory: Bool = false) {
    generator = SeededGenerator(seed: seed)
    var usual = NodeFaults()
    usual.areOfMachines = true
    usual.loss = generator.unit() * 0.03
    usual.delay = .microseconds(100) ... .milliseconds(Int(1 + generator.below(10)))
    usual.entriesPerSnapshot = generator.chance(0.5) ? 2_000 : Int(10 + generator.below(80))
    usual.voterGracePeriod = .seconds(generator.chance(0.7) ? 30 : 4)
    let size = 3 + generator.index(below: 3)
    cluster = NodeCluster(nodes: size, seed: seed, faults: usual, votersWanted: generator.chance(0.7) ? 3 : 5)
    cluster.tellsStory = tellsStory
    heal(after: "the start")
    firstDisks = cluster.nodes.map(\.disk)
    for fault in faults ?? [any(of: Fault.allCases), any(of: Fault.allCases)] where violations.isEmpty {
      isWriting = generator.chance(0.6)
      record("fault: \(fault.rawValue)")
      hasLostVoters = false
      strike(fault)
      heal(after: fault.rawValue)
    }
  }

  mutating func record(_ event: String) {
    cluster.narrate(event + (isWriting ? ", while a client writes" : ""))
    events[event, default: 0] += 1
  }

  mutating func any<Item>(of items: [Item]) -> Item { items[generator.index(below: items.count)] }

  mutating func wait(_ time: Duration) {
    let end = cluster.now + time
    while cluster.now < end, violations.isEmpty {
      if isWriting { write() }
      cluster.advance(by: Self.step)
      views.look(at: &cluster, after: Self.step, isWriting: isWriting)
    }
  }

  /// Gives a change to every leader at which none waits.
  mutating func write(padding: Int = 0) {
    for index in cluster.up {
      guard let process = cluster.nodes[index].process, process.raft.isLeader, !process.isWriting,
        process.raft.commitIndex.next == process.raft.nextIndex
      else { continue }
      let number = generator.next()
      // Some objects are never written again, so that a difference stays.
      let key = RecordKey(group: "", kind: "Thing", namespace: "", name: "t\(cluster.now.nanoseconds >> 31)")
      let put = ObjectPut(key: key, bytes: Array("\(number)".utf8) + repeatElement(0, count: padding))
      let change = ObjectTransaction(
        puts: [put], id: TransactionID(high: 0, low: number), epoch: process.control.roles[.configuration].epoch,
        author: "client")
      cluster.submit(
        ControlCommand.configuration(change).encoded(), .write(floor: cluster.checker.answered, asker: index), by: index)
    }
  }

  /// All nodes have to be ready, equal and without errors, and once more after a write.
  mutating func heal(after event: String) {
    guard violations.isEmpty else { return }
    cluster.narrate("the cluster has to heal")
    isWriting = false
    let since = cluster.now
    var nextRemedy = since + .seconds(15)
    var writesBefore: Int?
    while violations.isEmpty {
      let lacking = cluster.troubles
      if lacking.isEmpty {
        if let writesBefore, cluster.counts.writesAcknowledged > writesBefore { return cluster.check() }
        writesBefore = cluster.counts.writesAcknowledged
        write()
      } else if cluster.now >= nextRemedy {
        followRemedies()
        if cluster.now - since > .seconds(40) { takeLastResort() }
        nextRemedy = cluster.now + .seconds(15)
      }
      if cluster.now - since > Self.healingMax { cluster.checker.note("healing", "after \(event): \(lacking)") }
      wait(Self.step * 2)
    }
  }

  /// The operator does only what a view says.
  private mutating func followRemedies() {
    for index in cluster.up {
      guard let process = cluster.nodes[index].process else { continue }
      if case .failed? = process.fault {
        record("remedy: restart the node whose disk has failed")
        reboot(index)
      }
      if process.withdrawal == .formerVoter {
        record("remedy: empty the data directory of a former voter")
        cluster.end(index)
        cluster.nodes[index].disk = SimulatedDisk(authority: Array("authority \(generator.next())".utf8))
        cluster.start(index)
      }
      for refusal in process.health.pollResult.refusals where refusal.kind == .copy { stopCopies(of: refusal.node) }
      if process.withdrawal == .copy, index < cluster.listed.count {
        stopCopies(of: process.raft.local)
        record("remedy: delete the mark of a copy")
        cluster.nodes[index].disk.isMarkedAsCopy = false
        reboot(index)
      }
      guard index == cluster.leader else { continue }
      for host in cluster.up where cluster.beingForgotten == 0 {
        let keepsHistory = process.health.pollResult[cluster.nodes[host].name]?.trouble == .diverged
        let isDeclined = process.health.pollResult.refusals.contains {
          $0.kind == .noMember && $0.node == cluster.nodes[host].name
        }
        let hasAnotherAuthority = process.control.trust.nodes.contains(cluster.nodes[host].name) && !cluster.knows(index, host)
        guard keepsHistory || isDeclined && hasAnotherAuthority else { continue }
        record("remedy: forget the node that has another \(keepsHistory ? "history" : "certificate authority")")
        cluster.end(host)
        cluster.beingForgotten += 1
        cluster.tell(.forget(host, step: 0))
      }
    }
  }

  /// Views name it for any outage, but it counts as healing only where a rollback has undone a change of the voters.
  private mutating func takeLastResort() {
    guard hasLostVoters, cluster.leader == nil,
      let host = cluster.up.first(where: { cluster.nodes[$0].process.map { $0.isReady && $0.health.outage != nil } == true })
    else { return }
    record("remedy: recover the quorum")
    cluster.recoverQuorum(on: host)
  }

  private mutating func stopCopies(of name: NodeName) {
    for host in cluster.up where host >= cluster.listed.count && cluster.nodes[host].name == name {
      record("remedy: stop the copy")
      cluster.end(host)
    }
  }

  mutating func reboot(_ host: Int, after time: Duration = .zero) {
    cluster.crash(host)
    cluster.queue.add(.start(host), at: cluster.now + time)
  }
}

extension NodeCluster {
  fileprivate var troubles: [String] {
    let errors: [String] = nodes.indices.compactMap { index in
      let name = nodes[index].name
      guard let process = nodes[index].process else { return index < listed.count ? "\(name) is down" : nil }
      if index >= listed.count { return "a copy of \(name) runs" }
      if process.reportsOutage(at: clock(index)) { return "\(name) reports an outage" }
      if process.control.nodes[name]?.address != nodes[index].address.host { return "the log lacks the address of \(name)" }
      if let refusal = process.health.pollResult.refusals.first { return "\(name) reports a refusal of \(refusal.node)" }
      return process.health.pollResult.members.first { !$0.isFit }.map { "\(name) reports that \($0.name) is in trouble" }
    }
    return errors.isEmpty ? lacking : errors
  }
}
