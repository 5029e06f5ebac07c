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
  let denied: DeniedAct.Report
  let publication: ClusterPublication
  let verifier: RowVerifier
  let signing: RowSigning
  let raft: RaftDriver
  let roles: RoleDriver
  let observer: ObserverDriver
  private let voters: VoterDriver
  let membership: MembershipDriver
  let registry: RegistryDriver
  let peers: PeerDriver
  let progress: ProgressDriver
  let rollCall: RollCallDriver

  private(set) var forward: ClusterRuntime.Forward?
  private(set) var askVersion: ClusterRuntime.AskVersion?
  var versionGate: VersionGate = .init()
  let secrets: ClusterSecrets
  var nodeRow: NodeRow
  private(set) var registryVersion: UInt64 = 0
  lazy var awaitsHardening = local.beginsHardened
  var pending: ClusterChange = []
  var isPublishing = false
  private(set) lazy var news: Throttle = .init(on: loop)
  private lazy var announcements: Throttle = .init(on: loop)
  private(set) lazy var candidateUpdates: Throttle = .init(on: loop)
  private(set) lazy var peerUpdates: Throttle = .init(on: loop)
  var isReporting = false
  var isRowDue: Bool = false
  /// Looks of `keepHouse` since anything has changed.
  var quietLooks: Int = 0
  private var leaveWaiters: [CheckedContinuation<Void, Never>] = []
  /// The term in which the roles were last told that this node leads; nil while it does not.
  private var ledTerm: Term?
  /// Live members without a row here, since when.
  var rowlessSince: [NodeName: Instant] = [:]
  private(set) var isLeaving = false
  /// This process is asked to go for good: its posture is meant.
  var isDeparting = false
  /// Workloads as they were published, before a posture changed how they look to others.
  private(set) var workloads: [RowKey: WorkloadRow] = [:]
  var posture = NodePosture.active
  /// The authorities of each node that the log had when it was last looked at.
  var trustedPeers = TrustAnchors()
  /// Seconds by which others' wall clocks were ahead when their links opened, where that was more than is tolerated.
  var clockLeads: [NodeName: Int64] = [:]
  var linkedNodes: Set<NodeName> = []
  /// Nodes that belong to another cluster of this one's name.
  var foreignNodes: Set<NodeName> = []
  var standing: Standing
  var refusals: Refusals = .init()
  /// Nodes of version 0.3, whose frames carry no generation. This goes with the support for 0.3.
  var nodesWithoutRollCall: Set<NodeName> = []
  var newcomers = Newcomers()
  var authorityKey: PrivateKey?
  private(set) var isStopped = false

  init(
    loop: EventLoop, local: ClusterLocal, links: LinkNetwork, storage: NodeStorage, secrets: ClusterSecrets,
    identity: NodeIdentity, trust: TrustBundle, rememberedRows: SavedRows?, clock: WallClock, seed: UInt64,
    publication: ClusterPublication, denied: @escaping DeniedAct.Report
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
    verifier = RowVerifier(trust: trust) { clock.seconds }
    let signing = RowSigning(identity.key)
    self.signing = signing
    nodeRow = NodeRow(
      certificates: identity.chain.map(\.der), meshPort: local.meshPort, trustBundleVersion: trust.version)
    nodeRow.commandVersion = ControlState.commandVersion
    nodeRow.programVersion = local.programVersion
    raft = try RaftDriver(
      loop: loop, local: local.name, cluster: ClusterTag(clusterName: local.cluster.string), configuration: local.configuration,
      storage: storage, seed: seeds.next(), outputs: outputs.raftOutputs)
    observer = ObserverDriver(
      loop: loop, local: local.name, raft: raft, seed: seeds.next(), outputs: outputs.observerOutputs)
    standing = Standing(of: local, in: raft.state)
    rollCall = RollCallDriver(loop: loop, raft: raft, outputs: outputs.rollCallOutputs)
    voters = VoterDriver(loop: loop, local: local, raft: raft, rollCall: rollCall) { outputs.core?.membership.members ?? [] }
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
    var rows = Registry(owner: local.name, incarnation: local.incarnation, seed: seeds.next(), at: now)
    rows.keepsPreviousRows = local.isResuming
    _ = rows.classify(raft.state.nodeClasses)
    rememberedRows?.restore(into: &rows, by: verifier, at: now)
    registry = RegistryDriver(
      loop: loop, registry: rows,
      sign: { signing.key.sign($0) }, verifier: verifier, outputs: outputs.registryOutputs)
    outputs.core = self
    if let identity = raft.state.identity {
      links.belong(to: identity.id)
      _ = secrets.follow(identity.secret)
    }
    nodeRow.secretCheck = secrets.check
    membership.take(raft.state.gossipKeys)
    membership.take(raft.state.nodeClasses, anchors: raft.state.trust.anchors)
    posture = raft.state.posture(of: local.name)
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
    try registry.publish(node: nodeRow)
    registry.start()
    raft.start()
    observer.start()
    voters.start()
    rollCall.start()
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
    rollCall.stop()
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
    case .up(let node, let incarnation, let trust, let address):
      linkedNodes.insert(node)
      endRefusals(of: node, linkedFrom: address)
      if speaksForCluster(node) {
        if standing.exclusion != nil { publish(.members) }
        standing.accepted(by: node)
      }
      if case .laterMember(let version) = trust { newcomers.laterMembers[node] = version }
      foreignNodes.remove(node)
      membership.feed(.linkUp(node, incarnation: incarnation))
      observer.greet(node)
      progress.linkUp(node)
      reportSoon()
      quietLooks = 0
    case .down(let node, let cause, _):
      linkedNodes.remove(node)
      newcomers.forget(node)
      clockLeads[node] = nil
      membership.feed(.linkDown(node, SWIM.LinkDownReason(cause)))
      raft.feed(.peerUnreachable(node))
    case .leaving(let node, _):
      if let incarnation = membership.member(node)?.incarnation {
        membership.feed(.peerLeaving(node, incarnation: incarnation))
      }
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
      // Each new neighbour costs a handshake, and while many nodes arrive it would soon be replaced.
      let isSettled: Bool = peers.neighbourhood?.isSufficient == true && changes.allSatisfy { $0.new?.state.isLive == true }
      livePeersChanged(keepingNeighbours: isSettled)
    }
    if changes.contains(where: \.concernsDialling) { updatePeersSoon() }
    candidatesChangedSoon()
    guard changes.allSatisfy({ UpdateBatching.mayWait(memberFrom: $0.old, to: $0.new) }) else { return publish(.members) }
    publish(.members, gap: changes.allSatisfy { $0.old == nil } ? newsGap : .zero)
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

  func leaveCompleted() {
    for waiter in exchange(&leaveWaiters, with: []) { waiter.resume() }
  }

  nonisolated(nonsending) func leave() async {
    updatePeers()
    isLeaving = true
    takeRolesOrNot()
    candidatesChanged()
    publish(.members)
    if raft.isLeader { raft.transferLeadership() }
    if case .copy? = standing.withdrawal { return }
    await withCheckedContinuation { continuation in
      leaveWaiters.append(continuation)
      membership.feed(.leave)
    }
  }

  // MARK: Registry

  func registryChanged(_ changes: [RowChange]) {
    registryVersion &+= 1
    rowsChanged(changes)
    auditUngranted(changes)
    let areArrivals: Bool = changes.allSatisfy { UpdateBatching.mayWait(rowFrom: $0.old, to: $0.new, at: local.name) }
    if areArrivals, !changes.isEmpty { publish(.registry, gap: newsGap) } else { publish(.registry) }
  }

  func publish(workload: WorkloadRow) throws {
    try registry.publish(workload: shown(workload))
    workloads[.workload(local.name, namespace: workload.namespace, name: workload.name)] = workload
  }

  func withdraw(namespace: DNSLabel, name: DNSLabel) throws {
    workloads[.workload(local.name, namespace: namespace, name: name)] = nil
    try registry.withdraw(namespace: namespace, name: name, deletedAtMilliseconds: clock.milliseconds())
  }

  func signedRow(namespace: DNSLabel, name: DNSLabel) -> [UInt8]? {
    registry.registry.signedRow(.workload(local.name, namespace: namespace, name: name)).map { signed in
      RegistryMessage.rows([signed], continuations: []).encoded()
    }
  }

  func verifiedWorkload(_ row: [UInt8], of node: NodeName) -> WorkloadRow? {
    guard case .rows(let rows, _)? = try? RegistryMessage(decoding: row), rows.count == 1, let signed = rows.first,
      let claimed = try? Row(payload: signed.payload), claimed.key.owner == node,
      case .workload(let workload) = claimed.content,
      membership.member(node)?.state.isLive == true,
      case .node(let owner)? = registry.registry.row(.node(node))?.content, claimed.version >= owner.floor,
      verifier.verify(signed, node, owner.certificates)
    else { return nil }
    // The row may not have come here yet; once a newer one has, that one counts.
    guard let known = registry.registry.row(claimed.key), known.version > claimed.version else { return workload }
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
      // Joins and new services come in bursts, and every node pulls, saves and compiles after each word.
      let mayWait: Bool = isJoin || entry.outcome != nil && entry.touched.isSubset(of: .addresses)
      announcements.run(gap: mayWait && newsGap > .zero ? newsGap + newsDelay : .zero) { [observer] in observer.announce() }
    }
    if !entry.touched.isEmpty { publish(ClusterChange(entry.touched)) }
    // Raft's own entries say who votes: what waits for that looks at what was published.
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
      // Another node may have led between two terms of this one: what was known of leases is then void.
      if led != nil { roles.feed(RoleAssignmentInput.steppedDown) }
      candidatesChanged()
      if term != nil { roles.feed(RoleAssignmentInput.becameLeader) }
    }
    reportSoon()
    rollCall.lookNow()
    publish(.raft)
  }

  /// A node that goes, or cannot promise anything, gives its roles back and takes none.
  func takeRolesOrNot() {
    roles.feed(posture == .active && !isLeaving && raft.takesPart ? RoleLeaseInput.staying : .leaving)
  }

  /// Who leads: heard as a member of the consensus, or from outside of it.
  var leader: NodeName? { raftStatus.leader }

  var raftStatus: RaftStatus {
    let status = raft.status
    // The last word of the former leader may arrive after this node has won.
    if !raft.isLeader, let leader = observer.leader {
      return status.following(leader: leader, configuration: raft.state.configuration)
    }
    if status.configuration.voters.isEmpty { return status.following(leader: nil, configuration: raft.state.configuration) }
    // A former voter's own log ends before the entry that took its vote.
    guard raft.state.applied.index > status.last.index, status.leader == nil else { return status }
    return status.following(leader: nil, configuration: raft.state.configuration)
  }

  var livePeers: [NodeName] { membership.livePeers }

  /// Whether this node leads for sure, and has applied all that is decided: that may have moved a role on.
  func leaderHoldsLease() -> Bool {
    raft.holdsLease(at: EventLoop.monotonicNow()) && raft.state.applied.index >= raft.status.commitIndex
  }

  /// Puts into the log what this node decided as the leader. Dropped when it leads no more: its successor knows of renewals that it
  /// does not.
  func proposeAsLeader(_ command: ControlCommand) {
    guard raft.isLeader, raft.status.term == ledTerm else { return }
    raft.propose(command) { _ in }
  }

  /// What no one waits for: dropped when no leader is known, and decided again by the core that asked.
  func proposeQuietly(_ command: ControlCommand) {
    if raft.isLeader {
      raft.propose(command) { _ in }
    } else if let leader, let forward {
      Task { _ = try? await forward(command, leader, .now + .seconds(5)) }
    }
  }
}

/// The key that signs rows, which a renewal may replace.
final class RowSigning {
  var key: PrivateKey
  init(_ key: PrivateKey) { self.key = key }
}
