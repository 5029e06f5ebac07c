import ActorCluster
import Consensus
import Membership
import Networking
import Primitives
import Transport

/// Wires the drivers of membership, registry, consensus and roles to each other and to the links. Confined to the control
/// loop.
final class ClusterCore: TurnHandler {
  let local: ClusterLocal
  let loop: EventLoop
  let links: LinkNetwork
  private let storage: NodeStorage
  let clock: WallClock
  let denied: DeniedAction.Report
  let publication: ClusterPublication
  let verifier: EntryVerifier
  let signing: EntrySigning
  let raft: RaftDriver
  let roles: RoleDriver
  let observer: ObserverDriver
  private let voters: VoterDriver
  let membership: MembershipDriver
  let registry: RegistryDriver
  let peers: PeerDriver
  let progress: ProgressDriver
  let healthPoll: HealthPollDriver

  private(set) var forward: ClusterRuntime.Forward?
  private(set) var askVersion: ClusterRuntime.AskVersion?
  var versionGate = VersionGate()
  let secrets: ClusterSecrets
  var nodeEntry: NodeRegistryEntry
  private(set) var registryVersion: UInt64 = 0
  lazy var awaitsHardening = local.beginsHardened
  var pending: ClusterChange = []
  var isPublishing = false
  private(set) lazy var batches = Throttle(on: loop)
  private lazy var announcements = Throttle(on: loop)
  private(set) lazy var candidateUpdates = Throttle(on: loop)
  private(set) lazy var peerUpdates = Throttle(on: loop)
  var isReporting = false
  var isEntryDue: Bool = false
  /// The number of housekeeping rounds (`keepHouse`) since the last change.
  var quietLooks: Int = 0
  /// The Raft term in which this node is leader, as last reported to role assignment. Nil while it is not the leader.
  private var ledTerm: Term?
  /// The live members without a registry entry here, and since when they have lacked one.
  var entryMissingSince: [NodeName: Instant] = [:]
  private(set) var isLeaving = false
  /// Whether this process was asked to leave permanently, so its `leaving` state is not left over from an earlier run.
  var isDeparting = false
  /// The local workloads' original entries, before the desired node state is applied to them.
  private(set) var workloads: [RegistryKey: WorkloadRegistryEntry] = [:]
  var desiredState = DesiredNodeState.active
  /// Each node's CAs as of the last time the log was checked.
  var trustedPeers = TrustAnchors()
  /// How many seconds each peer's wall clock was ahead when it connected. Only skew beyond the tolerance is recorded.
  var clockLeads: [NodeName: Int64] = [:]
  var linkedNodes: Set<NodeName> = []
  /// Nodes that belong to a different cluster with the same name.
  var foreignNodes: Set<NodeName> = []
  var membershipStatus: MembershipStatus
  var refusals = Refusals()
  /// Nodes of version 0.3, whose frames lack the cluster generation. Remove this when support for 0.3 ends.
  var nodesWithoutHealthPoll: Set<NodeName> = []
  var newcomers = JoiningNodes()
  var authorityKey: PrivateKey?
  var pairKeys: PairKeys?
  private(set) var isStopped = false

  init(
    loop: EventLoop, local: ClusterLocal, links: LinkNetwork, storage: NodeStorage, secrets: ClusterSecrets,
    identity: NodeIdentity, trust: TrustBundle, savedRegistry: SavedRegistry?, clock: WallClock, seed: UInt64,
    publication: ClusterPublication, denied: @escaping DeniedAction.Report
  ) throws {
    self.loop = loop
    self.local = local
    self.links = links
    self.storage = storage
    self.clock = clock
    self.denied = denied
    self.secrets = secrets
    self.publication = publication
    var seeds = SeededGenerator(seed: seed)
    let outputs = DriverOutputs()
    verifier = EntryVerifier(trust: trust) { clock.seconds }
    let signing = EntrySigning(identity.key)
    self.signing = signing
    nodeEntry = NodeRegistryEntry(
      certificates: identity.chain.map(\.der), meshPort: local.meshPort, trustBundleVersion: trust.version)
    nodeEntry.commandVersion = ControlState.commandVersion
    nodeEntry.programVersion = local.programVersion
    raft = try RaftDriver(
      loop: loop, local: local.name, cluster: ClusterTag(clusterName: local.cluster.string), configuration: local.configuration,
      storage: storage, seed: seeds.next(), outputs: outputs.raftOutputs)
    observer = ObserverDriver(
      loop: loop, local: local.name, raft: raft, seed: seeds.next(), outputs: outputs.observerOutputs)
    membershipStatus = MembershipStatus(of: local, in: raft.state)
    healthPoll = HealthPollDriver(loop: loop, raft: raft, outputs: outputs.healthPollOutputs)
    voters = VoterDriver(loop: loop, local: local, raft: raft, healthPoll: healthPoll) {
      outputs.core?.membership.members ?? []
    }
    roles = RoleDriver(
      loop: loop, local: local.name, wallMilliseconds: clock.milliseconds, outputs: outputs.roleOutputs)
    membership = try MembershipDriver(
      loop: loop,
      bind: try local.listenHosts.all.map { try ClusterCore.socketAddress(NodeAddress(host: $0, port: local.address.port)) },
      local: MemberRecord(
        name: local.name, address: local.address, incarnation: local.incarnation, locality: local.locality,
        metadata: local.hosts.metadata),
      seal: GossipSeal(joinSecret: secrets.joinSecret?.bytes, cluster: local.cluster, life: local.incarnation),
      seed: seeds.next(),
      outputs: outputs.membershipOutputs)
    peers = PeerDriver(local: local, links: links, membership: membership, storage: storage)
    progress = ProgressDriver(loop: loop, local: local.name) { outputs.core?.send(.progress, .calls, $0.encoded(), to: $1) }
    let now = EventLoop.monotonicNow()
    var entries = Registry(owner: local.name, incarnation: local.incarnation, seed: seeds.next(), at: now)
    entries.keepsPreviousEntries = local.isResuming
    _ = entries.classify(raft.state.nodeClasses)
    savedRegistry?.restore(into: &entries, by: verifier, at: now)
    registry = RegistryDriver(
      loop: loop, registry: entries,
      sign: { signing.key.sign($0) }, verifier: verifier, outputs: outputs.registryOutputs)
    outputs.core = self
    if let identity = raft.state.identity {
      links.belong(to: identity.id)
      _ = secrets.follow(identity.secret)
    }
    nodeEntry.secretCheck = secrets.check
    membership.take(raft.state.gossipKeys.map { ($0.id, $0.bytes) }, areRemembered: true)
    membership.take(raft.state.nodeClasses)
    desiredState = raft.state.desiredState(of: local.name)
    publishNow(.all)
  }

  private static func socketAddress(_ address: NodeAddress) throws -> SocketAddress {
    guard let socketAddress = SocketAddress(address) else { throw FileError("'\(address)' is not an address") }
    return socketAddress
  }

  func start(forward: @escaping ClusterRuntime.Forward, askVersion: @escaping ClusterRuntime.AskVersion) throws {
    self.askVersion = askVersion
    self.forward = forward
    let bound = LoopBound(self, on: loop)
    links.onFrame([.raft, .membership, .registry, .lease, .catchUp, .progress, .rollCall]) { peer, frame in
      bound.value.received(frame, from: peer)
    }
    links.onLinkClosed { peer, _ in bound.value.versionGate.forget(peer.link) }
    links.allow { bound.value.membership.gracePeriod * 2 }
    partFromTheRemoved()
    try membership.start()
    try registry.publish(node: nodeEntry)
    registry.start()
    raft.start()
    observer.start()
    voters.start()
    healthPoll.start()
    roles.start()
    updatePeers()
    keepHouse()
    roles.rolesApplied(raft.state.roles)
    livePeersChanged()
    candidatesChanged()
  }

  func stop() {
    isStopped = true
    membership.stop()
    registry.stop()
    roles.stop()
    voters.stop()
    healthPoll.stop()
    observer.stop()
    raft.stop()
  }

  // MARK: Links

  func send(_ kind: FrameKind, _ lane: Lane, _ body: [UInt8], to node: NodeName) {
    guard let link = links.link(to: node) else { return }
    _ = links.send(Frame(kind: kind, lane: lane, id: raft.state.generation.number + 1, body: body), on: link)
  }

  func received(_ event: LinkEvent) {
    if case .refused(let code, let byPeer, let node?, let address, let text) = event {
      noteRefusal(code, byPeer: byPeer, of: node, at: address, text)
    }
    switch event {
    case .up(let node, _, let trust, let address):
      linkedNodes.insert(node)
      endRefusals(of: node, linkedFrom: address)
      if speaksForCluster(node) {
        if membershipStatus.exclusion != nil { publish(.members) }
        membershipStatus.accepted(by: node)
      }
      if case .laterMember(let version) = trust { newcomers.laterMembers[node] = version }
      foreignNodes.remove(node)
      membership.receive(event)
      observer.greet(node)
      progress.linkUp(node)
      reportSoon()
      quietLooks = 0
    case .down(let node, _, _):
      linkedNodes.remove(node)
      newcomers.forget(node)
      clockLeads[node] = nil
      membership.receive(event)
      raft.feed(.peerUnreachable(node))
    case .leaving: membership.receive(event)
    case .joining(let node, let token, let authority, let address):
      joining(node, token: token, authority: authority, address: address)
    case .clockDiffers(let node, let seconds): noteClock(of: node, lead: seconds)
    case .refused(.wrongCluster, _, let node?, _, _): partFromForeign(node)
    case .introduced(let node, _, _): newcomers.introduced.insert(node)
    case .refused(let code, true, let node?, _, let text): refused(by: node, code, text)
    case .refused(.tokenRefused, false, let node?, _, let text): auditRefusedToken(of: node, text)
    case .refused, .failed: break
    }
  }

  // MARK: Membership

  func sendStream(_ message: [UInt8], to node: NodeName, at address: NodeAddress) {
    if !isBarred(node, at: address.host), let target = membership.peers.destination(for: address) {
      links.learn(node, at: target)
    }
    send(.membership, .urgent, message, to: node)
  }

  func membersChanged(_ changes: [MemberChange]) {
    for change in changes {
      if let new = change.new, let address = membership.peers.destination(for: new.address) {
        links.learn(new.name, at: address)
      }
      if change.new == nil, let name = change.name { progress.forget(name) }
      if let new = change.new, new.state.isLive, change.old?.state.isLive != true { observer.greet(new.name) }
    }
    // A suspicion and its refutation change neither peers nor addresses.
    if changes.contains(where: { $0.old?.state.isLive != $0.new?.state.isLive }) {
      // Avoid changing neighbours while many nodes are joining: each costs a handshake and would soon be replaced.
      let isSettled: Bool = peers.neighbourhood?.isSufficient == true && changes.allSatisfy { $0.new?.state.isLive == true }
      livePeersChanged(keepingNeighbours: isSettled)
    }
    if changes.contains(where: \.concernsDialling) { updatePeersSoon() }
    candidatesChangedSoon()
    guard changes.allSatisfy({ UpdateBatching.mayWait(memberFrom: $0.old, to: $0.new) }) else { return publish(.members) }
    publish(.members, gap: changes.allSatisfy { $0.old == nil } ? batchGap : .zero)
  }

  private func livePeersChanged(keepingNeighbours: Bool = false) {
    let live: [NodeName] = livePeers
    if !keepingNeighbours { chooseNeighbours(among: live) }
    registry.peersChanged(live)
    observer.peersChanged()
    reportSoon()
  }

  func incarnationRaised(_ incarnation: UInt64) {
    storage.set(StoredFact.incarnation, StoredFact.bytes(incarnation))
    publish(.members)
  }

  nonisolated(nonsending) func leave() async {
    updatePeers()
    isLeaving = true
    takeRolesOrNot()
    candidatesChanged()
    publish(.members)
    if raft.isLeader { raft.transferLeadership() }
    if case .copy? = membershipStatus.withdrawal { return }
    await membership.leave()
  }

  // MARK: Registry

  func registryChanged(_ changes: [RegistryChange]) {
    registryVersion &+= 1
    entriesChanged(changes)
    auditUngranted(changes)
    let areArrivals: Bool = changes.allSatisfy { UpdateBatching.mayWait(entryFrom: $0.old, to: $0.new, at: local.name) }
    if areArrivals, !changes.isEmpty { publish(.registry, gap: batchGap) } else { publish(.registry) }
  }

  func publish(workload: WorkloadRegistryEntry) throws {
    try registry.publish(workload: shown(workload))
    workloads[.workload(local.name, namespace: workload.namespace, name: workload.name)] = workload
  }

  func withdraw(namespace: DNSLabel, name: DNSLabel) throws {
    workloads[.workload(local.name, namespace: namespace, name: name)] = nil
    try registry.withdraw(namespace: namespace, name: name, deletedAtMilliseconds: clock.milliseconds())
  }

  func signedEntry(namespace: DNSLabel, name: DNSLabel) -> [UInt8]? {
    registry.registry.signedEntry(.workload(local.name, namespace: namespace, name: name)).map { signed in
      RegistryMessage.rows([signed], continuations: []).encoded()
    }
  }

  func verifiedWorkload(_ entry: [UInt8], of node: NodeName) -> WorkloadRegistryEntry? {
    guard case .rows(let entries, _)? = try? RegistryMessage(decoding: entry), entries.count == 1, let signed = entries.first,
      let claimed = try? RegistryEntry(payload: signed.payload), claimed.key.owner == node,
      case .workload(let workload) = claimed.content,
      membership.member(node)?.state.isLive == true,
      case .node(let owner)? = registry.registry.entry(.node(node))?.content, claimed.version >= owner.floor,
      verifier.verify(signed, node, owner.certificates)
    else { return nil }
    // Trust the presented entry, which may not have arrived by gossip yet, unless a newer version is known.
    guard let known = registry.registry.entry(claimed.key), known.version > claimed.version else { return workload }
    guard case .workload(let current) = known.content, current.serviceAccount == workload.serviceAccount else { return nil }
    return current
  }

  // MARK: Consensus and roles

  func applied(_ entry: AppliedEntry) {
    let isJoin: Bool = raft.state.trust.nodes.count > trustedPeers.nodes.count
    if !entry.touched.isDisjoint(with: [.nodes, .trust]) { nodesChanged() }
    if entry.touched.contains(.roles) { roles.rolesApplied(raft.state.roles) }
    if !entry.touched.isDisjoint(with: [.trust, .nodes]) { candidatesChangedSoon() }
    if raft.isLeader {
      // Batch joins and new services: they come in bursts, and each announcement makes every node pull, save and compile.
      let touchesOnlyAddresses: Bool = entry.outcome != nil && entry.touched.isSubset(of: .addresses)
      let mayWait: Bool = isJoin || touchesOnlyAddresses
      announcements.run(gap: mayWait && batchGap > .zero ? batchGap + batchDelay : .zero) { [observer] in observer.announce() }
    }
    if !entry.touched.isEmpty { publish(ClusterChange(entry.touched)) }
    // Raft's internal entries may change the voters, and code that waits for that reads the published view.
    if entry.outcome == nil { publish(.raft) }
  }

  func restored() {
    nodesChanged()
    roles.rolesApplied(raft.state.roles)
    candidatesChanged()
    publish(.all)
  }

  func leadershipChanged() {
    if raft.status.leader != nil { observer.forgetLeader() }
    let term = raft.isLeader ? raft.status.term : nil
    if term != ledTerm {
      let led = ledTerm
      ledTerm = term
      // Another node may have led between this node's two terms, so discard the lease state.
      if led != nil { roles.feed(RoleAssignmentInput.steppedDown) }
      candidatesChanged()
      if term != nil { roles.feed(RoleAssignmentInput.becameLeader) }
    }
    reportSoon()
    healthPoll.lookNow()
    publish(.raft)
  }

  /// A node that is leaving or cannot persist the log releases its roles and accepts no new ones.
  func takeRolesOrNot() {
    roles.feed(desiredState == .active && !isLeaving && raft.takesPart ? RoleLeaseInput.staying : .leaving)
  }

  /// The current leader, as known from Raft or from following the log as an observer.
  var leader: NodeName? { raftStatus.leader }

  var raftStatus: RaftStatus {
    let status = raft.status
    // The former leader's last announcement may arrive after this node has won the election.
    if !raft.isLeader, let leader = observer.leader {
      return status.following(leader: leader, configuration: raft.state.configuration)
    }
    if status.configuration.voters.isEmpty { return status.following(leader: nil, configuration: raft.state.configuration) }
    // A former voter's own log ends before the entry that removed it from the voters.
    guard raft.state.applied.index > status.last.index, status.leader == nil else { return status }
    return status.following(leader: nil, configuration: raft.state.configuration)
  }

  var livePeers: [NodeName] { membership.livePeers }

  /// Whether this node holds the leader lease and has applied all committed entries, which may have reassigned a role.
  func leaderHoldsLease() -> Bool {
    raft.holdsLease(at: EventLoop.monotonicNow()) && raft.state.applied.index >= raft.status.commitIndex
  }

  /// Proposes a leader's decision, or drops it if leadership is lost: the new leader may know of later lease renewals.
  func proposeAsLeader(_ command: ControlCommand) {
    guard raft.isLeader, raft.status.term == ledTerm else { return }
    raft.propose(command) { _ in }
  }

  /// Proposes without waiting. If no leader is known the command is dropped, and its state machine issues it again.
  func proposeQuietly(_ command: ControlCommand) {
    if raft.isLeader {
      raft.propose(command) { _ in }
    } else if let leader, let forward {
      Task { _ = try? await forward(command, leader, .now + .seconds(5)) }
    }
  }
}

/// The key that signs registry entries, which a renewal may replace.
final class EntrySigning {
  var key: PrivateKey
  init(_ key: PrivateKey) { self.key = key }
}
