import Consensus
import Membership
import Networking
import Primitives
import Synchronization
import Transport

/// This node's part in the cluster: membership, registry, consensus and roles, over one link network.
///
/// The actor runs on the control loop, where the drivers are confined. `view` can be read from anywhere at any time.
public actor ClusterRuntime {
  public nonisolated let local: ClusterLocal
  public nonisolated let links: LinkNetwork
  /// Seals and opens the Secrets of the configuration. A node that joined with a token opens none until a member has given it the key.
  public nonisolated var secrets: SecretSeal { joinSecrets.seal }
  /// The join secret in force.
  public nonisolated let joinSecrets: ClusterSecrets
  /// Audits an act that this node refuses for lack of a right.
  public nonisolated let denied: DeniedAct.Report
  public nonisolated let clock: WallClock
  private nonisolated let loop: EventLoop
  public nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }

  private nonisolated let publication: ClusterPublication
  private let core: ClusterCore

  /// Everything is made, nothing is started. Throws when the gossip port is taken or what is on the disk cannot be used.
  public init(
    loop: EventLoop, local: ClusterLocal, links: LinkNetwork, storage: NodeStorage, secrets: ClusterSecrets,
    identity: NodeIdentity, trust: TrustBundle, rememberedRows: SavedRows?,
    clock: WallClock, seed: UInt64, denied: @escaping DeniedAct.Report
  ) throws {
    self.loop = loop
    self.local = local
    self.links = links
    self.denied = denied
    self.clock = clock
    joinSecrets = secrets
    publication = ClusterPublication()
    core = try ClusterCore(
      loop: loop, local: local, links: links, storage: storage, secrets: secrets, identity: identity, trust: trust,
      rememberedRows: rememberedRows, clock: clock, seed: seed, publication: publication, denied: denied)
  }

  /// Carries a command to the node that leads Raft, by a remote call.
  public typealias Forward =
    @Sendable (_ command: ControlCommand, _ leader: NodeName, _ deadline: ContinuousClock.Instant) async throws -> LeaderReply

  public typealias AskVersion = @Sendable (NodeName) async -> PeerVersion

  /// Before links listen.
  ///
  /// - Parameter contacts: the nodes that a join token names, which may be newer than those of the cluster file.
  public func prepare(authorityKey: PrivateKey, contacts: [Seed], controlKey: [UInt8] = []) {
    core.newcomers.storedControlKey = controlKey
    core.authorityKey = authorityKey
    core.membership.prove(by: PairKeys(cluster: local.cluster, authority: authorityKey))
    core.classesChanged()
    core.peers.contacts = contacts
    core.proveMembership()
    if let withdrawal = local.withdrawal { core.withdraw(withdrawal) }
  }

  /// Starts gossip, consensus and registry. Links have to listen already.
  public func start(forward: @escaping Forward, askVersion: @escaping AskVersion) throws {
    try core.start(forward: forward, askVersion: askVersion)
  }

  public func stop() { core.stop() }

  // MARK: Looking

  public nonisolated var view: ClusterView { publication.view }

  /// Changes, coalesced: a slow reader sees one change that names everything since its last. Unwanted kinds are not reported.
  public nonisolated func changes(of wanted: ClusterChange = .all) -> AsyncStream<ClusterChange> {
    publication.changes(of: wanted)
  }

  /// The entries applied after a position in the history, and the position that they lead to; nil when it is too old.
  public func applied(after head: CatchUpMessage.Head) -> (entries: [LogEntry], head: CatchUpMessage.Head)? {
    let recent = core.raft.recent
    return recent.entries(after: head).map { ($0, recent.last) }
  }

  /// The epoch under which this node may act at this very moment, or nil.
  public func epoch(of role: Role) -> RoleEpoch? { core.roles.epoch(of: role) }

  /// The workload of a row that `node` signed and has not replaced or withdrawn, as far as is known here; or nil.
  public func verifiedWorkload(_ row: [UInt8], of node: NodeName) -> WorkloadRow? { core.verifiedWorkload(row, of: node) }

  /// Whether the node may put its own authority into the trust bundle: the cluster file names it, or it was admitted before.
  public nonisolated func mayAnnounceAuthority(_ node: NodeName) -> Bool {
    let control = view.control
    guard control.posture(of: node) != .gone, !control.needsToken(node) else { return false }
    return local.listed.contains { $0.name == node } || control.nodes[node] != nil
      || control.trust.nodes.contains(node)
  }

  public nonisolated var tokenJudge: TokenJudge {
    TokenJudge(local: local.name, listed: local.listed.map(\.name), control: view.control, seal: secrets)
  }

  public nonisolated var workloadDomains: WorkloadDomains { WorkloadDomains(in: view.control, nodeDomain: local.trustDomain) }

  public nonisolated var siteName: DNSLabel { SiteName.of(local.cluster, in: view.control) }

  /// Whether the log says that this node is a worker node.
  public nonisolated var isWorker: Bool { view.control.rights.isWorker(local.name) }

  // MARK: Acting

  /// Tells the others which join secret this node has by now, and all here to look at the Secrets again.
  public func secretChanged() { core.secretChanged() }

  /// Puts a command into the log through whoever leads Raft, and returns what it did once it is committed here or there.
  ///
  /// Waits for a leader and a majority for at most `limit`. Throws `noQuorum` when too few voters are alive to decide, and
  /// `timeout` when it is not known whether the command was committed.
  public func propose(_ command: ControlCommand, within limit: Duration = .seconds(10)) async throws -> Outcome {
    try await core.propose(command, deadline: .now + limit).outcome
  }

  /// As `propose`, and then waits until `view` shows the state in which the leader answered, if that names it.
  public func proposeAndCatchUp(_ command: ControlCommand, within limit: Duration) async throws -> Outcome {
    let deadline = ContinuousClock.now + limit
    let reply = try await core.propose(command, deadline: deadline)
    try await core.catchUp(to: reply.applied ?? .zero, deadline: deadline)
    return reply.outcome
  }

  /// As `propose`, where this node has to be the leader.
  public func proposeHere(_ command: ControlCommand, within limit: Duration = .seconds(10)) async throws -> Outcome {
    try await core.proposeHere(command, deadline: .now + limit)
  }

  /// As `proposeHere`, on a condition that holds for the very state to which the command is applied.
  public func proposeHere(
    _ command: ControlCommand, within limit: Duration = .seconds(10), if condition: @Sendable (ControlState) -> Bool
  ) async throws -> Outcome {
    try await core.proposeHere(command, deadline: .now + limit, if: condition)
  }

  /// Puts a change into the log of this node, which has to lead Raft and hold the configuration role under the change's epoch. Returns
  /// where it stands, before it is decided.
  public func place(_ change: ObjectTransaction, within limit: Duration = .seconds(10)) throws -> PlacedProposal {
    try core.place(change, deadline: .now + limit)
  }

  /// The revision that holds all that was decided before this call (Raft thesis 6.4); this node has to be the leader.
  public func decidedRevision(within limit: Duration = .seconds(10)) async throws -> LogIndex {
    try await core.decidedRevision(deadline: .now + limit)
  }

  /// As `decidedRevision`, with auxiliary records.
  public func decidedStoreRevision() async throws -> LogIndex {
    _ = try await decidedRevision()
    return core.raft.state.storeRevision
  }

  /// Time to add to the wait for another node, since processors are short.
  public var gracePeriod: Duration { core.membership.gracePeriod }

  /// Gossip that arrived and was not used, since the start.
  public var gossipRefusals: GossipRefusals { core.membership.refusals }

  /// The revision that each node serves and the version of its trust bundle. Asks a voter, for less than a second.
  public func progress() async -> [NodeName: NodeProgress] { await core.fetchProgress() }
  /// Nodes whose gossip has shown another registry than this node's for that long.
  public func nodesWithAnotherRegistry(forOver time: Duration) -> [NodeName] {
    core.membership.digests.nodes(differingForOver: time).filter { core.membership.member($0)?.state == .alive }
  }
  /// Live members that answer no ping by UDP.
  public var unreachedByUDP: [NodeName] { core.membership.unreachedByUDP.filter(core.linkedNodes.contains) }

  public func publish(workload: WorkloadRow) throws { try core.publish(workload: workload) }

  public func publish(addresses: [AddressStance]) throws { try core.registry.publish(addresses: addresses) }

  public func publish(opaque rows: [(key: RowKey, body: [UInt8]?)]) throws { try core.registry.publish(opaque: rows) }

  public func withdraw(namespace: DNSLabel, name: DNSLabel) throws { try core.withdraw(namespace: namespace, name: name) }

  /// Voids the rows of this node's previous process that have not been written again.
  public func dropPreviousRows() { core.registry.compact() }

  /// The row of a local workload as it travels, to show that this node hosts it.
  public func signedRow(namespace: DNSLabel, name: DNSLabel) -> [UInt8]? { core.signedRow(namespace: namespace, name: name) }

  /// Tells the others what this node serves and trusts.
  public func report(revisionServed: UInt64) { core.report(revisionServed: revisionServed) }

  /// Uses a renewed certificate for links and rows from now on.
  public func renewed(_ identity: NodeIdentity) throws { try core.renewed(identity) }

  public func trustChanged(_ trust: TrustBundle) { core.trustChanged(trust) }

  /// Tells the others which operator's authority this node trusts, and which has certified it.
  public func report(authorities: AuthorityUse) { core.report(authorities: authorities) }

  /// Tells the others which members cannot connect to this node.
  public func report(unreachableFrom nodes: [NodeName]) { core.report(unreachableFrom: nodes) }

  public func received(_ event: LinkEvent) { core.received(event) }

  /// The operator wants this node to go for good: its workloads look to others as leaving, its roles move, and another node takes
  /// its vote. Returns when it has neither role nor vote; throws when that did not come about in time.
  public func depart(within limit: Duration) async throws {
    core.isDeparting = true
    let deadline = ContinuousClock.now + limit
    _ = try await core.propose(.setPosture(local.name, .leaving), deadline: deadline)
    while ContinuousClock.now < deadline {
      let view = view
      let votes = view.raft.configuration.voters
      // A sole voter that went before its successor has the vote would take the cluster with it.
      let hasSuccessor = view.aliveNodes.contains {
        $0 != local.name && view.isControlNode($0) && view.control.posture(of: $0) == .active
      }
      if !votes.contains(local.name) || (votes == [local.name] && !hasSuccessor),
        view.control.roles.roles(heldBy: local.name).isEmpty
      {
        return
      }
      try await Task.sleep(for: ClusterLimits.leaderPoll)
    }
    throw MeshError(
      .timeout, "\(local.name) still has a role or a vote after \(limit); it stops, and the others treat it as dead")
  }

  /// Gives the roles back, says goodbye, and returns when the others were told or the time for it is over.
  public func leave() async { await core.leave() }
}

/// The settings that a node starts with and announces.
public struct ClusterLocal: Sendable {
  public var name: NodeName
  public var cluster: DNSLabel
  /// Of the nodes' own certificates; see `WorkloadDomains`.
  public var trustDomain: String
  /// Other nodes dial it.
  public var address: NodeAddress
  /// The host's own address, which is another one behind a translation.
  public var listenHost: String
  public var listenHosts: NodeHosts { NodeHosts(listenHost, second: secondHost) }
  /// The address of the other family, on a dual-stack host.
  public var secondHost: String?
  public var hosts: NodeHosts { NodeHosts(address.host, second: secondHost) }
  public var locality: String
  public var incarnation: UInt64
  public var meshPort: UInt16
  public var seeds: [Seed]
  /// The members of consensus until the log names others.
  public var configuration: ClusterConfiguration
  /// The node came with a token, so it takes no part in founding the cluster, and its `seeds` are only its first contacts.
  public var hasJoined: Bool { configuration.voters.isEmpty }
  /// The other nodes that the cluster file makes members.
  public var listed: [Seed] { hasJoined ? [] : seeds }
  public var programVersion: String?
  /// Voters that the cluster should have: 1, 3, 5 or 7.
  public var votersWanted = 3
  /// The process continues another, whose workloads stay published until `ClusterRuntime.dropPreviousRows`.
  public var isResuming = false
  /// That of an earlier process, which still holds.
  public var withdrawal: Withdrawal?
  /// The node's address in the cluster file, where this host does not have that.
  public var absentHost: String?
  /// The node acts as one of a hardened cluster before the log says so.
  public var beginsHardened = false
  /// How long a voter may be dead before another node gets its vote.
  public var voterGracePeriod: Duration = .seconds(30)
  public init(
    name: NodeName, cluster: DNSLabel, trustDomain: String, address: NodeAddress, locality: String, incarnation: UInt64,
    meshPort: UInt16, seeds: [Seed], configuration: ClusterConfiguration
  ) {
    self.name = name
    self.cluster = cluster
    self.trustDomain = trustDomain
    self.address = address
    listenHost = address.host
    self.locality = locality
    self.incarnation = incarnation
    self.meshPort = meshPort
    self.seeds = seeds
    self.configuration = configuration
  }
}

/// Gossip that arrived and was not used.
public struct GossipRefusals: Hashable, Sendable {
  /// Sealed with no key that is accepted (any more), or changed on their way.
  public var strangers: UInt64 = 0
  /// Came before.
  public var replays: UInt64 = 0
  /// Opened, but no message of a version that this node reads.
  public var unreadable: UInt64 = 0
  /// Things that a correct member does not say.
  public var claims: UInt64 = 0

  public init() {}
}

/// The wall clock, for certificates and for people; nothing else is decided by it.
public struct WallClock: Sendable {
  public let milliseconds: @Sendable () -> UInt64
  public init(milliseconds: @escaping @Sendable () -> UInt64) { self.milliseconds = milliseconds }
  public var seconds: Int64 { Int64(clamping: milliseconds() / 1000) }
}

/// The published view and those who wait for changes of it.
final class ClusterPublication: Sendable {
  private struct State {
    var view: ClusterView?
    var watchers: [UInt64: (wanted: ClusterChange, continuation: AsyncStream<ClusterChange>.Continuation)] = [:]
    var nextWatcher: UInt64 = 0
  }
  private let state = Mutex(State())

  /// Set once before anyone can read it.
  var view: ClusterView {
    state.withLock { state in
      guard let view = state.view else { preconditionFailure("the cluster publishes its view before it is handed out") }
      return view
    }
  }

  /// By one thread at a time. Nobody is told within the lock: a task that is cancelled holds one of its own, which telling it takes, while
  /// the end of its stream takes this one.
  func publish(_ view: ClusterView, _ change: ClusterChange) {
    let told = state.withLock { state in
      state.view = view
      return state.watchers.values.filter { !change.isDisjoint(with: $0.wanted) }.map(\.continuation)
    }
    for continuation in told {
      // The buffer holds one element; what was not read yet is joined to what comes in its place.
      if case .dropped(let unread) = continuation.yield(change) { continuation.yield(change.union(unread)) }
    }
  }

  /// For times and numbers that change every second, which is no reason to wake anybody.
  func update(_ health: ClusterHealth, fault: StorageFault?) {
    state.withLock { state in
      state.view?.health = health
      state.view?.failure = fault
    }
  }

  func changes(of wanted: ClusterChange) -> AsyncStream<ClusterChange> {
    let (stream, continuation) = AsyncStream.makeStream(of: ClusterChange.self, bufferingPolicy: .bufferingNewest(1))
    let id = state.withLock { state in
      state.nextWatcher &+= 1
      state.watchers[state.nextWatcher] = (wanted, continuation)
      return state.nextWatcher
    }
    // A new reader has missed all earlier changes.
    continuation.yield(.all)
    continuation.onTermination = { [weak self] _ in
      self?.state.withLock { $0.watchers[id] = nil }
    }
    return stream
  }
}
