import Consensus
import Membership
import Primitives

/// A cluster as users have it, begun by `bootstrap` and grown by tokens, through an operator's life. After each step the cluster has
/// to come back by itself and take writes; at the end none of its first hosts is left.
public struct OperatorRun {
  public enum Step: String, CaseIterable, Sendable {
    case join = "joins through any member"
    case reboot = "reboots of any subset"
    case replace = "hosts switched off for good"
    case move = "new addresses"
    case cut = "lost quorums"
    case sleep = "hosts that slept while all others were replaced"
  }

  public let seed: UInt64
  public private(set) var violations: [String] = []
  public private(set) var taken: [Step] = []
  private var cluster: NodeCluster
  private var generator: SeededGenerator
  private static let timeout: Duration = .seconds(60)

  public var summary: String { cluster.summary }
  public var story: [String] { cluster.story }

  /// - Parameters:
  ///   - steps: nil draws six.
  ///   - workers: worker nodes that join at the beginning, and outlive all first control nodes.
  public init(seed: UInt64, steps: [Step]? = nil, workers: Int = 0, tellsStory: Bool = false) {
    self.seed = seed
    generator = SeededGenerator(seed: seed)
    var faults = NodeFaults()
    faults.loss = generator.unit() * 0.05
    faults.duplication = generator.unit() * 0.05
    faults.delay = .microseconds(100) ... .milliseconds(Int(1 + generator.below(15)))
    faults.entriesPerSnapshot = Int(10 + generator.below(80))
    cluster = NodeCluster(nodes: 1, seed: seed, faults: faults)
    cluster.tellsStory = tellsStory
    cluster.stepsMax *= 10
    settle("the bootstrap")
    for _ in 0..<2 + generator.below(2) { take(.join) }
    let first = cluster.up
    for _ in 0..<workers where violations.isEmpty { join(asWorker: true) }
    for step in steps ?? (0..<6).map({ _ in Step.allCases[generator.index(below: Step.allCases.count)] }) { take(step) }
    while violations.isEmpty, cluster.up.contains(where: first.contains) { take(.replace) }
    take(.reboot)
  }

  private mutating func take(_ step: Step) {
    guard violations.isEmpty else { return }
    cluster.narrate("operator: \(step.rawValue)")
    taken.append(step)
    switch step {
    case .join: if cluster.controlNodes.count < 6 { join() }
    case .reboot: reboot(some(of: cluster.up))
    case .replace: if let oldest = cluster.controlNodes.first { replace(oldest) }
    case .move: move()
    case .cut: cut()
    case .sleep: sleep()
    }
  }

  // MARK: Steps

  private mutating func join(asWorker: Bool = false) {
    let (size, contact) = (cluster.up.count + 1, any(of: cluster.controlNodes))
    // The command tries again until the log has the token.
    for _ in 0..<10 {
      let token = cluster.createToken(by: contact, forWorker: asWorker)
      guard cluster.run(atMost: .seconds(2), until: { $0.nodes[contact].process?.control.token(token) != nil }) else {
        continue
      }
      cluster.join(with: token, through: contact, asWorker: asWorker)
      break
    }
    settle("a join through \(cluster.nodes[contact].name)") { $0.members.count == size }
  }

  private mutating func reboot(_ hosts: [Int], whileDown change: (inout NodeCluster) -> Void = { _ in }) {
    for host in hosts { cluster.crash(host) }
    change(&cluster)
    for host in hosts { cluster.queue.add(.start(host), at: cluster.now + generator.duration(in: .zero ... .seconds(8))) }
    settle("the reboot of \(hosts.map { cluster.nodes[$0].name })") { hosts.allSatisfy($0.up.contains) }
  }

  /// The others may be rebooted, and admit the successor, before anybody has the dead host forgotten.
  private mutating func replace(_ host: Int) {
    settle("the choice of voters") { $0.areVotersUp }
    cluster.crash(host)
    cluster.nodes[host].hasLeft = true
    if generator.chance(0.5) { reboot(cluster.up) } else { settle("the loss of \(cluster.nodes[host].name)") }
    guard violations.isEmpty else { return }
    join()
    cluster.forgetForGood(host)
    settle("forgetting \(cluster.nodes[host].name)")
  }

  /// One control node keeps its address: nobody could find another without it.
  private mutating func move() {
    let staying = any(of: cluster.controlNodes)
    let moving = some(of: cluster.up.filter { $0 != staying })
    reboot(moving) { cluster in for host in moving { cluster.renumber(host) } }
    settle("the log's learning of new addresses") { cluster in
      let known = cluster.leader.flatMap { cluster.nodes[$0].process?.control.nodes } ?? [:]
      return moving.allSatisfy { known[cluster.nodes[$0].name]?.address == cluster.nodes[$0].address.host }
    }
  }

  private mutating func cut() {
    let ways = cluster.up.flatMap { from in cluster.up.map { NodeCluster.Way(from: from, to: $0) } }
    cluster.cuts.formUnion(ways)
    cluster.run(for: .seconds(45))
    cluster.cuts = []
    settle("the end of a cut")
  }

  private mutating func sleep() {
    if cluster.controlNodes.count < 4 { join() }
    let workers = cluster.up.filter { cluster.nodes[$0].isWorker }
    let sleeper = any(of: workers.isEmpty || generator.chance(0.3) ? cluster.up : workers)
    cluster.crash(sleeper)
    for host in cluster.controlNodes where violations.isEmpty { replace(host) }
    guard violations.isEmpty else { return }
    cluster.start(sleeper)
    settle("the return of \(cluster.nodes[sleeper].name)") { $0.members.contains(sleeper) }
  }

  // MARK: The promise

  private mutating func settle(_ event: String, _ condition: (NodeCluster) -> Bool = { _ in true }) {
    guard violations.isEmpty else { return }
    cluster.isStill = true
    var isWell = cluster.run(atMost: Self.timeout) { condition($0) && $0.lacking.isEmpty }
    let (lacking, before) = (cluster.lacking, cluster.counts.writesAcknowledged)
    cluster.isStill = false
    isWell = isWell && cluster.run(atMost: Self.timeout) { $0.counts.writesAcknowledged > before + 3 }
    if !isWell { violations = cluster.checker.all + ["the cluster has not come back after \(event)"] + lacking }
  }

  private mutating func any(of hosts: [Int]) -> Int { hosts[generator.index(below: hosts.count)] }

  private mutating func some(of hosts: [Int]) -> [Int] {
    let (certain, share) = (any(of: hosts), generator.chance(0.4) ? 1 : 0.5)
    return hosts.filter { $0 == certain || generator.chance(share) }
  }
}

extension NodeCluster {
  fileprivate var areVotersUp: Bool {
    guard let voters = leader.flatMap({ nodes[$0].process?.control.configuration.voters }) else { return false }
    return voters.count >= 3 && voters.allSatisfy { voter in up.contains { nodes[$0].name == voter } }
  }

  fileprivate mutating func renumber(_ host: Int) {
    nodes[host].address = NodeAddress(host: "10.\(nodes[host].life % 250 + 1).0.\(host + 1)", port: nodes[host].address.port)
  }

  fileprivate mutating func forgetForGood(_ host: Int) {
    nodes[host].isScrapped = true
    beingForgotten += 1
    tell(.forget(host, step: 0))
  }
}
