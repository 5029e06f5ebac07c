import ActorCluster
import Consensus
import Membership
import Networking
import Primitives
import Transport

/// Wires the drivers of membership, registry, consensus and roles to each other and to the links. Confined to the control
/// loop.
final class ClusterCore {
  let local: ClusterLocal
  let loop: EventLoop
  let links: LinkNetwork
  private let storage: NodeStorage
  let clock: WallClock
  let denied: DeniedAction.Report
  private(set) var forward: ClusterRuntime.Forward?
  private(set) var isStopped = false

  // Drivers
  let raft: RaftDriver
  let roles: RoleDriver
  let observer: ObserverDriver
  private let voters: VoterDriver
  let membership: MembershipDriver
  let registry: RegistryDriver
  let peers: PeerDriver
  let progress: ProgressDriver
  let healthPoll: HealthPollDriver

  // This node
  let publisher: ViewPublisher
  let ownEntries: OwnEntries
  let keys: MembershipKeys
  let leaderDuties: LeaderDuties
  var membershipStatus: MembershipStatus

  // Other nodes
  var linkLedger = LinkLedger()
  var newcomers = JoiningNodes()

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
    var seeds = SeededGenerator(seed: seed)
    let outputs = DriverOutputs()
    publisher = ViewPublisher(loop: loop, publication: publication) { outputs.core?.makeView() }
    keys = MembershipKeys(of: local, secrets: secrets, links: links)
    leaderDuties = LeaderDuties(on: loop)
    let verifier = EntryVerifier(trust: trust) { clock.seconds }
    let signing = EntrySigning(identity.key)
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
    peers = PeerDriver(loop: loop, local: local, links: links, membership: membership, storage: storage)
    progress = ProgressDriver(loop: loop, local: local.name) { outputs.core?.send(.progress, .calls, $0.encoded(), to: $1) }
    let now = EventLoop.monotonicNow()
    var entries = Registry(owner: local.name, incarnation: local.incarnation, seed: seeds.next(), at: now)
    entries.keepsPreviousEntries = local.isResuming
    _ = entries.classify(raft.state.nodeClasses)
    savedRegistry?.restore(into: &entries, by: verifier, at: now)
    registry = RegistryDriver(
      loop: loop, registry: entries,
      sign: { signing.key.sign($0) }, verifier: verifier, outputs: outputs.registryOutputs)
    if let identity = raft.state.identity {
      links.belong(to: identity.id)
      _ = secrets.follow(identity.secret)
    }
    ownEntries = OwnEntries(
      of: local, identity: identity, trust: trust, secretCheck: secrets.check, registry: registry, signing: signing)
    outputs.core = self
    membership.take(raft.state.gossipKeys.map { ($0.id, $0.bytes) }, areRemembered: true)
    membership.take(raft.state.nodeClasses)
    publisher.publishNow(.all)
  }

  private static func socketAddress(_ address: NodeAddress) throws -> SocketAddress {
    guard let socketAddress = SocketAddress(address) else { throw FileError("'\(address)' is not an address") }
    return socketAddress
  }

  func start(forward: @escaping ClusterRuntime.Forward) throws {
    self.forward = forward
    let bound = LoopBound(self, on: loop)
    links.onFrame([.raft, .membership, .registry, .lease, .catchUp, .progress, .rollCall]) { peer, frame in
      bound.value.received(frame, from: peer)
    }
    links.allow { bound.value.membership.gracePeriod * 2 }
    partFromTheRemoved()
    refuseTheOutdated(registry.registry.ownersWithEntries.compactMap { registry.registry.entry(.node($0)) })
    try membership.start()
    try ownEntries.publishNode()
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
      noteLink(to: node, at: address)
      if speaksForCluster(node) {
        if membershipStatus.exclusion != nil { publish(.members) }
        membershipStatus.accepted(by: node)
      }
      if case .laterMember(let version) = trust { newcomers.laterMembers[node] = version }
      membership.receive(event)
      observer.greet(node)
      progress.linkUp(node)
      reportSoon()
      publisher.noteActivity()
    case .down(let node, _, _):
      linkLedger.closed(to: node)
      newcomers.forget(node)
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
    let areAllNewMembers: Bool = changes.allSatisfy { $0.old == nil }
    publish(.members, gap: areAllNewMembers ? batchGap : .zero)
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
    membershipStatus.beginLeaving()
    takeRolesOrNot()
    candidatesChanged()
    publish(.members)
    if raft.isLeader { raft.transferLeadership() }
    if case .copy? = membershipStatus.withdrawal { return }
    await membership.leave()
  }

  // MARK: Registry

  func registryChanged(_ changes: [RegistryChange]) {
    publisher.registryChanged()
    entriesChanged(changes)
    auditUngranted(changes)
    refuseTheOutdated(changes.compactMap(\.new))
    let areArrivals: Bool = changes.allSatisfy { UpdateBatching.mayWait(entryFrom: $0.old, to: $0.new, at: local.name) }
    if areArrivals, !changes.isEmpty { publish(.registry, gap: batchGap) } else { publish(.registry) }
  }

  func publish(workload: WorkloadRegistryEntry) throws { try ownEntries.publish(workload, in: membershipStatus.desiredState) }

  func trustChanged(_ trust: TrustBundle) {
    registry.verifier.update(trust)
    ownEntries.note(trustBundleVersion: trust.version)
    reportSoon()
  }

  /// Returns the workload of a signed registry entry that `node` presents, or nil if the entry is invalid or outdated.
  func verifiedWorkload(_ entry: [UInt8], of node: NodeName) -> WorkloadRegistryEntry? {
    // The message must hold exactly one entry, for a workload of that node.
    guard case .entries(let entries, _)? = try? RegistryMessage(decoding: entry), entries.count == 1,
      let signed = entries.first,
      let claimed = try? RegistryEntry(payload: signed.payload), claimed.key.owner == node,
      case .workload(let workload) = claimed.content
    else { return nil }
    // The node must be alive, must not have invalidated entries of this age, and must have signed the entry.
    guard membership.member(node)?.state.isLive == true,
      case .node(let owner)? = registry.registry.entry(.node(node))?.content, claimed.version >= owner.floor,
      registry.verifier.verify(signed, node, owner.certificates)
    else { return nil }
    // Trust the presented entry, which may not have arrived by gossip yet, unless a newer version is known.
    guard let newer = registry.registry.entry(claimed.key), newer.version > claimed.version else { return workload }
    guard case .workload(let current) = newer.content, current.serviceAccount == workload.serviceAccount else { return nil }
    return current
  }

  // MARK: Consensus and roles

  func applied(_ entry: AppliedEntry) {
    let isJoin: Bool = linkLedger.hasGrown(raft.state.trust)
    let touchesNodes: Bool = entry.touched.contains(.nodes) || entry.touched.contains(.trust)
    if touchesNodes { nodesChanged() }
    if entry.touched.contains(.roles) { roles.rolesApplied(raft.state.roles) }
    if touchesNodes { candidatesChangedSoon() }
    if raft.isLeader {
      // Batch joins and new services: they come in bursts, and each announcement makes every node pull, save and compile.
      let touchesOnlyAddresses: Bool = entry.outcome != nil && entry.touched.isSubset(of: .addresses)
      let mayWait: Bool = isJoin || touchesOnlyAddresses
      leaderDuties.announce(by: observer, gap: mayWait && batchGap > .zero ? batchGap + batchDelay : .zero)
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
    if term != leaderDuties.term {
      let formerTerm = leaderDuties.change(to: term)
      // A cluster's first command says that it has nothing to migrate.
      if term != nil, raft.hasNoCommands { proposeQuietly(.changeRights(.harden(true))) }
      // Another node may have led between this node's two terms, so discard the lease state.
      if formerTerm != nil { roles.feed(RoleAssignmentInput.steppedDown) }
      candidatesChanged()
      if term != nil { roles.feed(RoleAssignmentInput.becameLeader) }
    }
    reportSoon()
    healthPoll.lookNow()
    publish(.raft)
  }

  /// A node that is leaving or cannot persist the log releases its roles and accepts no new ones.
  func takeRolesOrNot() {
    roles.feed(membershipStatus.isStaying && raft.takesPart ? RoleLeaseInput.staying : .leaving)
  }

  /// The current leader, as known from Raft or from following the log as an observer.
  var leader: NodeName? { raftStatus.leader }

  /// Raft's status, with the leader and the voters corrected on a node that follows the log as an observer. Such a node's own
  /// Raft log is empty or outdated, so the applied state knows better.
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
    guard raft.isLeader, raft.status.term == leaderDuties.term else { return }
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
