import Membership
import Primitives

/// Nodes that pay for what they do, and wait for a processor. Gossip, registry, neighbours and the tree are the product's cores; links,
/// the log and remote calls are models that send the same messages. Node 0 leads and issues certificates, and three nodes vote.
final class CostCluster {
  enum Job {
    case start, timer, renew, compile
    case publishWorkload(String)
    /// Opens the links of a node that begins as a member.
    case meet
    case handshake
    case datagram(SWIMMessage, from: Int)
    case frame(Frame, bytes: Int, from: Int)
    case linkReset(Int)
    /// Of the log, at the leader.
    case append
    case ask(Question)
  }

  enum Frame {
    case swim(SWIMMessage)
    case registry(RegistryMessage)
    case head(Int)
    case entries(through: Int)
    case pull, progress, certify, certificate
    /// With nodes, to a relay.
    case question(Question, nodes: [Int])
    case answer(isRelays: Bool)
  }

  enum Question: Equatable {
    case traffic
    case serving(Int)
  }

  struct Link {
    var readyAt: Instant
    var usedAt: Instant
  }

  final class Node {
    let name: NodeName
    let address: NodeAddress
    var swim: SWIM
    var registry: Registry
    var isUp: Bool = false
    var inbox: [Job] = []
    var nextJob: Int = 0
    var isScheduled: Bool = false
    var timer: Instant = .distantFuture
    var nextSecond: Instant = .zero
    var links: [Int: Link] = [:]
    var chains: Set<[UInt8]> = []
    var certificate: Int = 0
    var applied: Int = 0
    var served: Int = 0
    var isCompiling: Bool = false
    var entriesSavedAt: Instant = .zero
    /// Who waits for which revision here.
    var waiting: [(asker: Int, revision: Int)] = []
    /// As a relay: who asked, and the answers that are still to come.
    var relaying: (asker: Int, open: Int) = (0, 0)
    var spent: Duration = .zero

    init(number: Int, seed: UInt64) throws {
      name = try NodeName("n\(number)")
      address = NodeAddress(host: "10.0.\(number / 250).\(number % 250 + 1)", port: 15010)
      swim = SWIM(local: MemberRecord(name: name, address: address, incarnation: 1), seed: seed, at: .zero)
      registry = Registry(owner: name, incarnation: 1, seed: seed, at: .zero)
    }
  }

  private enum Event {
    case arrives(Job, Int)
    case done(Int)
    case timer(Int)
  }

  static let voters: Range<Int> = 0..<3
  private static let delay: Duration = .microseconds(100)
  private static let unusedTime: Duration = .seconds(20)

  let nodes: [Node]
  let costs: CostTable
  let numbers: [NodeName: Int]
  private(set) var now: Instant = .zero
  var generator: SeededGenerator
  /// How often a node has called one dead that ran.
  var falseDeaths: Int = 0
  var entriesWritten: Int = 0
  /// Of the question under way, at its asker.
  var openAnswers: Int = 0
  let addresses: [NodeAddress: Int]

  private var queue: EventQueue<Event> = EventQueue()
  private var idleCores: Int
  private var runnable: [Int] = []
  /// Of the job that is being done.
  private var cost: Duration = .zero

  /// - Parameter cores: that all nodes share; nil: each has its own.
  init(size: Int, cores: Int?, costs: CostTable, seed: UInt64) throws {
    let nodes: [Node] = try (0..<size).map { try Node(number: $0, seed: seed &+ UInt64($0)) }
    self.nodes = nodes
    self.costs = costs
    numbers = Dictionary(uniqueKeysWithValues: nodes.enumerated().map { ($1.name, $0) })
    addresses = Dictionary(uniqueKeysWithValues: nodes.enumerated().map { ($1.address, $0) })
    generator = SeededGenerator(seed: seed)
    idleCores = cores ?? size
  }

  // MARK: Processors

  func run(for time: Duration) {
    let end: Instant = now + time
    while let next = queue.nextInstant, next <= end, let (_, event) = queue.popFirst() {
      now = max(now, next)
      switch event {
      case .arrives(let job, let index): enqueue(job, on: index)
      case .timer(let index):
        guard nodes[index].timer <= now else { break }
        nodes[index].timer = .distantFuture
        enqueue(.timer, on: index)
      case .done(let index):
        idleCores += 1
        nodes[index].isScheduled = nodes[index].nextJob < nodes[index].inbox.count
        if nodes[index].isScheduled { runnable.append(index) } else { (nodes[index].inbox, nodes[index].nextJob) = ([], 0) }
      }
      while idleCores > 0, !runnable.isEmpty { work(runnable.removeFirst()) }
    }
    now = end
  }

  private func enqueue(_ job: Job, on index: Int) {
    let node: Node = nodes[index]
    if case .start = job { node.isUp = true }
    guard node.isUp else { return }
    node.inbox.append(job)
    if !exchange(&node.isScheduled, with: true) { runnable.append(index) }
  }

  private func work(_ index: Int) {
    let node: Node = nodes[index]
    idleCores -= 1
    cost = .zero
    node.nextJob += 1
    if node.isUp { perform(node.inbox[node.nextJob - 1], on: index) }
    node.spent += cost
    queue.add(.done(index), at: now + cost)
    let deadline: Instant = max(
      min(node.swim.nextDeadline ?? .distantFuture, node.registry.nextDeadline, node.nextSecond), now + cost)
    guard node.isUp, deadline < node.timer else { return }
    node.timer = deadline
    queue.add(.timer(index), at: deadline)
  }

  func charge(_ item: CostTable.Item, times: Int = 1) { cost += costs[item] * times }

  func post(_ job: Job, to index: Int, after time: Duration = .zero) { queue.add(.arrives(job, index), at: now + time) }

  // MARK: Links

  func send(_ message: SWIMMessage, from: Int, to: Int) {
    charge(.frame)
    post(.datagram(message, from: from), to: to, after: cost + Self.delay)
  }

  func send(_ frame: Frame, bytes: Int = 50, from: Int, to: Int) {
    guard to != from else { return post(.frame(frame, bytes: 0, from: from), to: to, after: cost) }
    charge(.frame)
    guard let link = open(from, to) else { return }
    charge(.kilobyte, times: bytes / 1_024)
    nodes[from].links[to]?.usedAt = now
    nodes[to].links[from]?.usedAt = now
    queue.add(.arrives(.frame(frame, bytes: bytes, from: from), to), at: max(now + cost, link.readyAt) + Self.delay)
  }

  /// Nil when the peer is down.
  @discardableResult
  func open(_ from: Int, _ to: Int) -> Link? {
    if let link = nodes[from].links[to] { return link }
    guard nodes[to].isUp else { return nil }
    charge(.handshake)
    post(.handshake, to: to, after: cost + Self.delay)
    let link: Link = Link(readyAt: now + cost + Self.delay * 6, usedAt: now)
    (nodes[from].links[to], nodes[to].links[from]) = (link, link)
    return link
  }

  func closeUnusedLinks(of index: Int) {
    func keeps(_ a: Int, _ b: Int) -> Bool { nodes[a].swim.linked?.contains(nodes[b].name) ?? true }
    guard !Self.voters.contains(index) else { return }
    for (peer, link) in nodes[index].links
    where now - link.usedAt > Self.unusedTime && !keeps(index, peer) && !keeps(peer, index) {
      (nodes[index].links[peer], nodes[peer].links[index]) = (nil, nil)
    }
  }

  func kill(_ index: Int) {
    nodes[index].isUp = false
    for peer in nodes[index].links.keys.sorted() {
      nodes[peer].links[index] = nil
      post(.linkReset(index), to: peer, after: Self.delay)
    }
    nodes[index].links = [:]
  }
}
