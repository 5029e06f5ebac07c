import Consensus
import Membership
import Primitives

/// A cluster of whole nodes' control side in virtual time, under one seed: membership, registry, consensus, roles, voters, joins
/// by token, and nodes that follow from outside of the consensus. Every core is the real one; links, disks and clocks are not.
public struct NodeCluster {
  public let seed: UInt64
  public var faults: NodeFaults
  public internal(set) var now = Instant(nanoseconds: 1_000_000_000)
  public internal(set) var checker = NodeChecker()
  public internal(set) var counts = NodeFaultCounts()
  var nodes: [Node] = []
  var queue = EventQueue<Event>()
  var generator: SeededGenerator
  /// Directed: messages on these ways are lost.
  var cuts: Set<Way> = []
  var nextRequest: UInt64 = 0
  /// Nodes that the cluster file names, and the first voters among them.
  let listed: [NodeName]
  let firstVoters: [NodeName]
  public let votersWanted: Int
  var isQuiet = false
  /// Nobody writes any more, so that what is the same everywhere can be seen to be so.
  var isStill = false
  /// Every authority that a node ever had.
  var authorities: [NodeName: [[UInt8]]] = [:]
  /// Wiped nodes that have not come back yet.
  var beingForgotten = 0
  /// Events so far.
  public internal(set) var steps = 0
  /// What happened, in words, when it is asked for.
  public internal(set) var story: [String] = []
  public var tellsStory = false
  /// When a leader last applied an entry.
  var committedAt: Instant = .zero
  static let cluster = ClusterTag(clusterName: "simulation")

  struct Way: Hashable {
    let from: Int
    let to: Int
  }

  /// One host: its disk and clocks outlive its process.
  struct Node {
    let name: NodeName
    var address: NodeAddress
    var disk: SimulatedDisk
    var process: Process?
    /// Counts starts and ends, so that events of an earlier life are dropped.
    var life = 0
    var pausedUntil = Instant.zero
    var diskFullUntil = Instant.zero
    var diskStalledUntil: Instant = .zero
    var diskFailsUntil: Instant = .zero
    /// A write of the log needs two syncs, and a probe one.
    var syncTime: Duration = .zero
    var losesLargePackets: Bool = false
    /// What its monotonic clock shows at time zero: no two hosts' clocks begin alike.
    let origin: Duration
    var wallOffset: Duration = .zero
    /// Which token it came with.
    var token: JoinTokenID?
    var isWorker = false
    /// The members that its token names.
    var contacts: [Seed] = []
    var slowness: Duration = .zero
    /// It was told to go for good, and went.
    var hasLeft = false
    /// The host does not come back when its node is forgotten.
    var isScrapped = false
  }

  /// Ends with the process's life; in place, because it is far too large to be copied at every step.
  final class Process {
    var swim: SWIM
    var registry: Registry
    var raft: Raft
    var control: ControlState
    var recent: RecentEntries
    var observer: Observer
    var states = StateServer()
    var assignment: RoleAssignment
    var lease: RoleLease
    let voters: VoterSelection
    var seeds: [Seed] = []
    var effects: [RaftEffect] = []
    var isWriting = false
    /// Effects are being carried out, in order.
    var isDraining = false
    /// The term in which this node's role assignment was told that it leads.
    var ledTerm: Term?
    /// Why it takes no part in consensus.
    var fault: StorageFault?
    var watch: DiskWatch = DiskWatch()
    /// Nil stands for a probe. The disk works on the first.
    var diskJobs: [Persistence?] = []
    var diskJobSince: Instant = .zero
    /// Proposals that came during a write, and share the next one.
    var gathered: [Proposal] = []
    var healthPoll: HealthPoll
    var nextCall: Instant
    var health: ClusterHealth = ClusterHealth()
    var slowestFollower: Duration = .zero
    var links: Links = Links()
    var withdrawal: FencingReason?
    let startedAt: Instant
    var timer = Instant.distantFuture
    var snapshotIndex: LogIndex
    var heard: (leader: NodeName, at: Instant)?
    var nextLook: Instant
    var nextHead: Instant
    var isDeparting = false
    var waiting: [RequestToken: Operation] = [:]
    var accepted: [LogIndex: (term: Term, token: RequestToken)] = [:]
    /// Reads that are confirmed, and wait for the state to be there.
    var reads: [(index: LogIndex, floor: LogIndex)] = []

    init(
      swim: SWIM, registry: Registry, raft: Raft, control: ControlState, observer: Observer, lease: RoleLease,
      voters: VoterSelection, snapshotIndex: LogIndex, at clock: Instant
    ) {
      self.swim = swim
      self.registry = registry
      self.raft = raft
      self.control = control
      recent = RecentEntries(after: control.head)
      self.observer = observer
      assignment = RoleAssignment(local: registry.owner)
      self.lease = lease
      self.voters = voters
      self.snapshotIndex = snapshotIndex
      nextLook = clock
      nextHead = clock
      healthPoll = HealthPoll(at: clock)
      nextCall = clock
      startedAt = clock
    }
  }

  enum Operation {
    /// Nobody waits for it.
    case quiet
    /// A client's write: the latest answered place when it began, and where the answer goes.
    case write(floor: LogIndex, asker: Int?)
    case read(floor: LogIndex)
  }

  enum Parcel {
    case swim(SWIMMessage, isStream: Bool)
    case registry(RegistryMessage)
    case raft([UInt8])
    case renew(RoleRenewal)
    case acknowledge(RoleRenewal)
    case catchUp([UInt8])
    case rollCall([UInt8])
    /// A command for whoever leads.
    case forward([UInt8], floor: LogIndex?)
    case written(LogIndex, floor: LogIndex)
  }

  enum Event {
    case deliver(Parcel, Generation, from: Int, to: Int, life: Int)
    case timer(Int, life: Int)
    case written(Int, life: Int, Persistence?)
    case takesHistory(Int, life: Int, ControlState)
    case lookForRoom(Int, life: Int)
    case peersDue(Int, life: Int)
    case start(Int)
    case dies(Int, life: Int)
    case fault(Fault)
    case heal([Way])
    case client, workloads
    case act(Int, life: Int, epoch: RoleEpoch, floor: LogIndex)
    case story(Story)
  }

  enum Fault { case crash, partition, pause, clockJump, change, fullDisk, blackout }

  /// Something an operator does in several steps.
  enum Story {
    case joined(Int)
    case depart(Int, tries: Int)
    case undrain(Int)
    case forget(Int, step: Int)
    case lookAfter(Int)
  }

  public init(nodes count: Int = 5, seed: UInt64, faults: NodeFaults, votersWanted: Int = 3) {
    self.seed = seed
    self.votersWanted = votersWanted
    self.faults = faults
    generator = SeededGenerator(seed: seed)
    listed = (1...count).compactMap { try? NodeName("n\($0)") }
    firstVoters = Array(listed.prefix(min(3, count)))
    for index in listed.indices { addHost(listed[index]); nodes[index].slowness = .zero }
    for index in listed.indices { start(index) }
    schedule(.crash, faults.crashInterval)
    schedule(.partition, faults.partitionInterval)
    schedule(.pause, faults.pauseInterval)
    schedule(.clockJump, faults.clockJumpInterval)
    schedule(.change, faults.changeInterval)
    schedule(.fullDisk, faults.fullDiskInterval)
    schedule(.blackout, faults.blackoutInterval)
    guard !faults.areOfMachines else { return }
    queue.add(.client, at: now + .milliseconds(70))
    queue.add(.workloads, at: now + .milliseconds(90))
  }

  @discardableResult
  mutating func addHost(_ name: NodeName) -> Int {
    let number = nodes.count
    nodes.append(
      Node(
        name: name, address: NodeAddress(host: "10.0.0.\(number + 1)", port: 15010),
        disk: SimulatedDisk(authority: Array("authority \(name) \(generator.next())".utf8)),
        origin: .milliseconds(Int(generator.below(1_000_000_000))),
        slowness: generator.chance(0.2) ? generator.duration(in: .zero...faults.slowness) : .zero))
    return number
  }

  mutating func narrate(_ text: String) {
    if tellsStory { story.append("\(now.nanoseconds / 1_000_000) ms: \(text)") }
  }

  // MARK: Looking

  func index(of name: NodeName) -> Int? { nodes.firstIndex { $0.name == name } }
  func clock(_ index: Int) -> Instant { now + nodes[index].origin }
  func wall(_ index: Int) -> UInt64 {
    let milliseconds = 1_700_000_000_000 + Int64(now.nanoseconds / 1_000_000)
    return UInt64(max(0, milliseconds + nodes[index].wallOffset.nanosecondsClamped / 1_000_000))
  }
  public var up: [Int] { nodes.indices.filter { nodes[$0].process != nil } }
  func isRunning(_ index: Int) -> Bool { nodes[index].process != nil && nodes[index].pausedUntil <= now }

  /// The server that leads the highest term.
  public var leader: Int? {
    up.filter { nodes[$0].process?.raft.isLeader == true }
      .max { (nodes[$0].process?.raft.term ?? .zero) < (nodes[$1].process?.raft.term ?? .zero) }
  }

  /// Whom a node takes for the leader, as a member of the consensus or from outside.
  func knownLeader(_ index: Int) -> NodeName? {
    guard let process = nodes[index].process else { return nil }
    return process.leaderFromOutside(at: clock(index)) ?? process.raft.knownLeader
  }

  // MARK: Running

  public mutating func run(for duration: Duration) {
    advance(by: duration)
    check()
  }

  /// Leaves out the comparison of all logs, which is costly.
  mutating func advance(by duration: Duration) {
    let end = now + duration
    while steps < stepsMax, let instant = queue.nextInstant, instant < end, let (_, event) = queue.popFirst() {
      now = max(now, instant)
      perform(event)
      steps += 1
      if steps % 16 == 0 { checkRoles() }
    }
    now = end
    if steps >= stepsMax { checker.note("bounded work", "more than \(stepsMax) events") }
  }

  /// Several times what a run takes: more is a storm that the nodes keep up among themselves.
  var stepsMax = 250_000

  /// Runs until the condition holds; false when it does not within `limit`.
  public mutating func run(atMost limit: Duration, until condition: (NodeCluster) -> Bool) -> Bool {
    let end = now + limit
    while !condition(self) {
      guard now < end, checker.all.isEmpty else { return false }
      run(for: .milliseconds(100))
    }
    return true
  }

  private mutating func perform(_ event: Event) {
    if let index = host(of: event), nodes[index].pausedUntil > now {
      return queue.add(event, at: nodes[index].pausedUntil)
    }
    switch event {
    case .deliver(let parcel, let generation, let sender, let receiver, let life):
      deliver(parcel, of: generation, from: sender, to: receiver, life: life)
    case .takesHistory(let index, let life, let state): if nodes[index].life == life { restart(index, with: state) }
    case .timer(let index, let life): timerFired(index, life: life)
    case .written(let index, let life, let persistence): written(index, life: life, persistence)
    case .lookForRoom(let index, let life): lookForRoom(index, life: life)
    case .peersDue(let index, let life): if nodes[index].life == life { updatePeers(index) }
    case .start(let index): if nodes[index].process == nil, !nodes[index].hasLeft { start(index) }
    case .dies(let index, let life):
      guard nodes[index].life == life else { break }
      crash(index)
      queue.add(.start(index), at: now + generator.duration(in: faults.outage))
    case .fault(let fault): strike(fault)
    case .heal(let ways): cuts.subtract(ways)
    case .client: actAsClient()
    case .workloads: changeWorkloads()
    case .act(let index, let life, let epoch, let floor): act(index, life: life, epoch: epoch, floor: floor)
    case .story(let story): tell(story)
    }
  }

  private func host(of event: Event) -> Int? {
    switch event {
    case .deliver(_, _, _, let index, _), .timer(let index, _), .written(let index, _, _), .act(let index, _, _, _): index
    case .lookForRoom(let index, _), .peersDue(let index, _): index
    default: nil
    }
  }

  // MARK: Processes

  public mutating func start(_ index: Int) {
    let clock = clock(index)
    if authorities[nodes[index].name]?.last != nodes[index].disk.authority {
      authorities[nodes[index].name, default: []].append(nodes[index].disk.authority)
    }
    nodes[index].life += 1
    narrate("\(nodes[index].name) starts")
    checker.began(nodes[index].name)
    let before = nodes[index].disk.incarnation
    nodes[index].disk.incarnation = wall(index) > before ? wall(index) : before + 1 + generator.below(65_536)
    let node = nodes[index]
    let incarnation = node.disk.incarnation
    var control = node.disk.raft.snapshot.flatMap { try? ControlState(restoring: $0.state) } ?? ControlState()
    if let known = node.disk.control, known.applied.index > control.applied.index { control = known }
    let raft = recoveredRaft(index)
    let zone = "local/z\(index % 3)/1"
    nodes[index].process = Process(
      swim: SWIM(
        local: MemberRecord(name: node.name, address: node.address, incarnation: incarnation, locality: zone),
        seed: generator.next(), at: clock),
      registry: Registry(owner: node.name, incarnation: incarnation, seed: generator.next(), at: clock),
      raft: raft, control: control, observer: Observer(local: node.name, seed: generator.next()),
      lease: RoleLease(local: node.name), voters: VoterSelection(target: votersWanted, gracePeriod: faults.voterGracePeriod),
      snapshotIndex: node.disk.raft.snapshot?.position.index ?? .zero, at: clock)
    openLinks(index)
    updatePeers(index)
    noteHistory(index)
    publishNode(index)
    stateChanged(index)
    rearm(index)
  }

  /// A server made of what the node's disk holds.
  mutating func recoveredRaft(_ index: Int) -> Raft {
    let node = nodes[index]
    let isFirst = node.token == nil && listed.contains(node.name)
    return Raft(
      local: node.name, cluster: Self.cluster, recovered: node.disk.raft,
      configuration: isFirst ? ClusterConfiguration(voters: firstVoters) : ClusterConfiguration(),
      seed: generator.next(), now: clock(index))
  }

  public mutating func crash(_ index: Int) {
    guard let process = nodes[index].process else { return }
    counts.crashes += 1
    if process.isWriting { counts.writesLost += 1 }
    end(index)
  }

  mutating func end(_ index: Int) {
    narrate("\(nodes[index].name) ends")
    nodes[index].process = nil
    nodes[index].life += 1
    nodes[index].pausedUntil = .zero
    // A killed process's links end at once where the network lets it be known.
    for other in up where other != index && areLinked(index, other) {
      guard !faults.areOfMachines || hasLink(other, to: index) else { continue }
      closeLink(of: other, to: nodes[index].name, .reset)
    }
  }

  // MARK: Time

  private mutating func timerFired(_ index: Int, life: Int) {
    guard nodes[index].life == life, let process = nodes[index].process, clock(index) >= process.timer else { return }
    let clock = clock(index)
    if clock >= process.swim.nextDeadline ?? .distantFuture { feed(index, .tick) }
    tickRegistry(index)
    if clock >= process.raft.nextDeadline { feedRaft(index, .tick) }
    if clock >= process.assignment.nextDeadline { feedAssignment(index, .tick) }
    if clock >= process.lease.nextDeadline { feedLease(index, .tick) }
    if clock >= process.observer.nextDeadline { feedObserver(index, .tick) }
    if clock >= process.nextCall { pollHealth(index) }
    if clock >= process.nextLook { lookAround(index) }
    process.timer = .distantFuture
    rearm(index)
  }

  mutating func rearm(_ index: Int) {
    guard let process = nodes[index].process, process.timer > clock(index) else { return }
    var deadline = min(process.raft.nextDeadline, process.assignment.nextDeadline, process.lease.nextDeadline)
    deadline = min(deadline, process.registry.nextDeadline, process.observer.nextDeadline, process.nextLook, process.nextCall)
    if let swim = process.swim.nextDeadline, process.withdrawal != .copy { deadline = min(deadline, swim) }
    let local = max(deadline, clock(index) + .milliseconds(1))
    guard local < process.timer else { return }
    nodes[index].process?.timer = local
    queue.add(.timer(index, life: nodes[index].life), at: local + (.zero - nodes[index].origin))
  }

  /// What drivers do from time to time: voters, heads, desired states, the removed, the saved state.
  private mutating func lookAround(_ index: Int) {
    let clock = clock(index)
    nodes[index].process?.nextLook = clock + .milliseconds(500)
    if generator.chance(0.5) { nodes[index].disk.control = nodes[index].process?.control }
    feedObserver(index, .tick)
    chooseVoters(index)
    candidatesChanged(index)
    if let due = nodes[index].process?.nextHead, clock >= due { announceHead(index) }
    announceAuthority(index)
    updatePeers(index)
    forgetTheRemoved(index)
    tendLinks(index)
    forgetFormerVoters(index)
    if let process = nodes[index].process, process.control.desiredState(of: nodes[index].name) == .leaving, !process.isDeparting
    {
      propose(.setDesiredState(nodes[index].name, .active), by: index)
    }
  }
}
