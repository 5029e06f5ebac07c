import ActorCluster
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
  package nonisolated let links: LinkNetwork
  /// Encrypts and decrypts Secret objects. A node that joined with a token can decrypt none until a member has sent it the key.
  public nonisolated var secrets: SecretSeal { joinSecrets.seal }
  /// The join secret in force.
  public nonisolated let joinSecrets: ClusterSecrets
  /// Writes an audit record for an action that this node denies for lack of permission.
  public nonisolated let denied: DeniedAction.Report
  public nonisolated let clock: WallClock
  private nonisolated let loop: EventLoop
  public nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }

  private nonisolated let publication: ClusterPublication
  private let core: ClusterCore

  /// Creates all components without starting them. Throws if the gossip port is in use or the stored state is unusable.
  package init(
    loop: EventLoop, local: ClusterLocal, links: LinkNetwork, storage: NodeStorage, secrets: ClusterSecrets,
    identity: NodeIdentity, trust: TrustBundle, savedRegistry: SavedRegistry?,
    clock: WallClock, seed: UInt64, denied: @escaping DeniedAction.Report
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
      savedRegistry: savedRegistry, clock: clock, seed: seed, publication: publication, denied: denied)
  }

  /// Carries a command to the node that leads Raft, by a remote call.
  public typealias Forward =
    @Sendable (_ command: ControlCommand, _ leader: NodeName, _ deadline: ContinuousClock.Instant) async throws -> LeaderReply

  /// Call this before the links start listening.
  ///
  /// - Parameter contacts: the nodes that a join token names, which may be newer than those of the cluster file.
  public func prepare(authorityKey: PrivateKey, contacts: [Seed], controlKey: [UInt8] = []) {
    let pairKeys = core.keys.load(authorityKey: authorityKey, controlKey: controlKey)
    core.membership.prove(by: pairKeys.cipher(for:))
    core.classesChanged()
    core.peers.contacts = contacts
    core.keys.prove(in: core.raft.state)
    if let withdrawal = local.withdrawal { core.withdraw(withdrawal) }
  }

  /// Starts gossip, consensus and registry. Links have to listen already.
  public func start(forward: @escaping Forward) throws { try core.start(forward: forward) }

  public func stop() { core.stop() }

  // MARK: Looking

  public nonisolated var view: ClusterView { publication.view }

  /// Changes, coalesced: a slow reader sees one change that names everything since its last. Unwanted kinds are not reported.
  public nonisolated func changes(of wanted: ClusterChange = .all) -> AsyncStream<ClusterChange> {
    publication.changes(of: wanted)
  }

  /// Returns the entries applied after `head` and the new position, or nil if `head` is older than the retained entries.
  public func applied(after head: CatchUpMessage.Head) -> (entries: [LogEntry], head: CatchUpMessage.Head)? {
    let recent = core.raft.recent
    return recent.entries(after: head).map { ($0, recent.last) }
  }

  /// Returns the role's fencing epoch if this node may currently act in the role, and otherwise nil.
  public func epoch(of role: Role) -> RoleEpoch? { core.roles.epoch(of: role) }

  /// The roles that this node may show as its own, because a leader confirms them.
  public func confirmedRoles() -> [Role] { core.roles.confirmed }

  /// Returns the workload of a registry entry that `node` signed, or nil if it is known to be replaced or withdrawn.
  public func verifiedWorkload(_ entry: [UInt8], of node: NodeName) -> WorkloadRegistryEntry? {
    core.verifiedWorkload(entry, of: node)
  }

  /// Whether the node may add its CA to the trust bundle: the cluster file lists it, or it was admitted before.
  public nonisolated func mayAnnounceAuthority(_ node: NodeName) -> Bool {
    let control = view.control
    guard control.desiredState(of: node) != .gone, !control.isForgotten(node) else { return false }
    return local.listed.contains { $0.name == node } || control.nodes[node] != nil
      || control.trust.nodes.contains(node)
  }

  public nonisolated var tokenValidator: JoinTokenValidator {
    JoinTokenValidator(local: local.name, listed: local.listed.map(\.name), control: view.control, seal: secrets)
  }

  public nonisolated var workloadDomains: WorkloadDomains { WorkloadDomains(in: view.control, nodeDomain: local.trustDomain) }

  public nonisolated var siteName: DNSLabel { SiteName.of(local.cluster, in: view.control) }

  /// Whether the log says that this node is a worker node.
  public nonisolated var isWorker: Bool { view.control.rights.isWorker(local.name) }

  // MARK: Acting

  /// Announces which join secret this node now has, and tells local components to read the Secrets again.
  public func secretChanged() { core.secretChanged() }

  /// Proposes a command through the Raft leader, and returns its outcome once it is committed locally or on the leader.
  ///
  /// Waits for a leader and a majority for at most `limit`. Throws `noQuorum` when too few voters are alive to decide, and
  /// `timeout` when it is not known whether the command was committed.
  public func propose(_ command: ControlCommand, within limit: Duration = .seconds(10)) async throws -> Outcome {
    try await core.propose(command, deadline: .now + limit).outcome
  }

  /// Like `propose`, then waits until `view` reaches the log index in the leader's reply, if there is one.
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

  /// Like `proposeHere`, but only if the condition holds for the exact state to which the command will be applied.
  public func proposeHere(
    _ command: ControlCommand, within limit: Duration = .seconds(10), if condition: @Sendable (ControlState) -> Bool
  ) async throws -> Outcome {
    try await core.proposeHere(command, deadline: .now + limit, if: condition)
  }

  /// Appends a change to the log, and returns its position before it commits. This node must be the Raft leader and hold the
  /// configuration role in the change's epoch.
  public func place(_ change: ObjectTransaction, within limit: Duration = .seconds(10)) throws -> PlacedProposal {
    try core.place(change, deadline: .now + limit)
  }

  /// Returns a revision that includes everything committed before this call (Raft thesis 6.4). Leader only.
  public func decidedRevision(within limit: Duration = .seconds(10)) async throws -> LogIndex {
    try await core.decidedRevision(deadline: .now + limit)
  }

  /// Like `decidedRevision`, but the revision also covers changes to auxiliary records.
  public func decidedStoreRevision() async throws -> LogIndex {
    _ = try await decidedRevision()
    return core.raft.state.storeRevision
  }

  /// Extra time to wait for other nodes while CPUs are overloaded.
  public var gracePeriod: Duration { core.membership.gracePeriod }

  /// The counts of gossip datagrams rejected since start-up.
  public var gossipRefusals: GossipRefusals { core.membership.refusals }

  /// The revision that each node serves and the version of its trust bundle. Asks a voter, for less than a second.
  public func progress() async -> [NodeName: NodeProgress] { await core.fetchProgress() }
  /// Returns the nodes whose gossiped registry digest has differed from this node's for longer than `time`.
  public func nodesWithAnotherRegistry(forOver time: Duration) -> [NodeName] {
    core.membership.digests.nodes(differingForOver: time).filter { core.membership.member($0)?.state == .alive }
  }
  /// Live members that answer no ping by UDP.
  public var unreachedByUDP: [NodeName] { core.membership.unreachedByUDP.filter(core.linkLedger.linked.contains) }

  public func publish(workload: WorkloadRegistryEntry) throws { try core.publish(workload: workload) }

  public func publish(addresses: [VIPClaim]) throws { try core.registry.publish(addresses: addresses) }

  public func publish(opaque entries: [(key: RegistryKey, body: [UInt8]?)]) throws {
    try core.registry.publish(opaque: entries)
  }

  public func withdraw(namespace: DNSLabel, name: DNSLabel) throws {
    try core.ownEntries.withdraw(namespace: namespace, name: name, atMilliseconds: clock.milliseconds())
  }

  /// Invalidates the previous process's registry entries that this process has not republished.
  public func dropPreviousEntries() { core.registry.compact() }

  /// A local workload's signed registry entry in wire format, which proves that this node hosts it.
  public func signedEntry(namespace: DNSLabel, name: DNSLabel) -> [UInt8]? {
    core.ownEntries.signedEntry(namespace: namespace, name: name)
  }

  /// Reports this node's served configuration revision and trust bundle version to the cluster.
  public func report(revisionServed: UInt64) { core.report(revisionServed: revisionServed) }

  /// Uses a renewed certificate for links and registry entries from now on.
  public func renewed(_ identity: NodeIdentity) throws { try core.ownEntries.renewed(identity) }

  public func trustChanged(_ trust: TrustBundle) { core.trustChanged(trust) }

  /// Announces which operator CA this node trusts, and which one has issued its certificates.
  public func report(authorities: AuthorityUse) { core.ownEntries.report(authorities: authorities) }

  /// Tells the others which members cannot connect to this node.
  public func report(unreachableFrom nodes: [NodeName]) { core.ownEntries.report(unreachableFrom: nodes) }

  package func received(_ event: LinkEvent) { core.received(event) }

  /// Marks this process as leaving for good. Otherwise it takes the desired state `leaving` for a leftover of its last run, and undoes it.
  public func setDeparting(_ isDeparting: Bool) { core.membershipStatus.isDeparting = isDeparting }

  /// Releases this node's roles and announces its departure. Returns once the peers are notified, or on timeout.
  public func leave() async { await core.leave() }
}

/// The settings that a node starts with and announces.
public struct ClusterLocal: Sendable {
  public var name: NodeName
  public var cluster: DNSLabel
  /// The trust domain of the nodes' own certificates. See also `WorkloadDomains`.
  public var trustDomain: String
  /// The advertised address, which other nodes dial.
  public var address: NodeAddress
  /// The host's own address, which differs from the advertised one behind NAT.
  public var listenHost: String
  public var listenHosts: NodeHosts { NodeHosts(listenHost, second: secondHost) }
  /// The address of the other family, on a dual-stack host.
  public var secondHost: String?
  public var hosts: NodeHosts { NodeHosts(address.host, second: secondHost) }
  public var locality: String
  public var incarnation: UInt64
  public var meshPort: UInt16
  public var seeds: [Seed]
  /// The initial Raft membership, used until the log contains a newer one.
  public var configuration: ClusterConfiguration
  /// Whether the node joined with a token. If so, it does not bootstrap the cluster, and `seeds` are only initial contacts.
  public var hasJoined: Bool { configuration.voters.isEmpty }
  /// The other members that are listed in the cluster file.
  public var listed: [Seed] { hasJoined ? [] : seeds }
  public var programVersion: String?
  /// Voters that the cluster should have: 1, 3, 5 or 7.
  public var votersWanted = 3
  /// Whether this process replaces an earlier one, whose workloads stay published until `dropPreviousEntries`.
  public var isResuming = false
  /// Why an earlier process of this node was fenced, if that still applies.
  public var withdrawal: FencingReason?
  /// The node's address from the cluster file, if this host does not have that address.
  public var absentHost: String?
  /// How long a voter may be dead before another node is promoted to replace it.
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

/// The wall clock, which is used only for certificates and for display.
public struct WallClock: Sendable {
  public let milliseconds: @Sendable () -> UInt64
  public init(milliseconds: @escaping @Sendable () -> UInt64) { self.milliseconds = milliseconds }
  public var seconds: Int64 { Int64(clamping: milliseconds() / 1000) }
}

/// Holds the latest `ClusterView` and the subscribers to its changes.
final class ClusterPublication: Sendable {
  private struct State {
    var view: ClusterView?
    var watchers: [UInt64: (wanted: ClusterChange, continuation: AsyncStream<ClusterChange>.Continuation)] = [:]
    var nextWatcher: UInt64 = 0
  }
  private let state = Mutex(State())

  /// The latest view. The first one is published before any reader exists.
  var view: ClusterView {
    state.withLock { state in
      guard let view = state.view else { preconditionFailure("the cluster publishes its view before it is handed out") }
      return view
    }
  }

  /// Call from one thread at a time. Subscribers are notified outside the lock to avoid a deadlock: notifying takes a task's
  /// lock, and a cancelled task holds that while its stream's termination takes ours.
  func publish(_ view: ClusterView, _ change: ClusterChange) {
    let interested = state.withLock { state in
      state.view = view
      return state.watchers.values.filter { !change.isDisjoint(with: $0.wanted) }.map(\.continuation)
    }
    for continuation in interested {
      // The stream buffers one element, so merge an unread change that was dropped into its replacement.
      if case .dropped(let unread) = continuation.yield(change) { continuation.yield(change.union(unread)) }
    }
  }

  /// Updates health figures without waking subscribers, because they change every second.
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
