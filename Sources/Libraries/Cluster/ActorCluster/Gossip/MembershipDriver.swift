import Membership
import Networking
import Primitives
import Transport

/// Runs the SWIM core over UDP, with links as the fallback. Confined to the control loop.
package final class MembershipDriver: EventHandler, TimerHandler {
  /// What the driver needs from its owner. A node without a registry or a disk keeps the defaults.
  package struct Outputs {
    package var sendStream: (_ message: [UInt8], _ node: NodeName, _ address: NodeAddress) -> Void = { _, _, _ in }
    package var membersChanged: ([MemberChange]) -> Void = { _ in }
    package var incarnationRaised: (UInt64) -> Void = { _ in }
    package var registryDiffers: (NodeName, UInt64) -> Void = { _, _ in }
    /// Whether node-to-node connections from this node name at this host are refused.
    package var isBarred: (NodeName, _ host: String) -> Bool = { _, _ in false }

    package init() {}
  }

  /// The counts of rejected gossip datagrams, for metrics.
  package var refusals: GossipRefusals {
    var sum = refused
    sum.strangers = seal.strangers
    sum.replays = seal.replays
    sum.unreadable &+= seal.unreadable
    return sum
  }
  private var refused = GossipRefusals()
  private var pings = UnansweredPings()
  package private(set) var digests = DigestWatch()
  private var allowance = WorkerAllowance()
  /// The node at each address, used to select the per-peer key for a datagram.
  private var nodeAt: [NodeAddress: NodeName] = [:]
  /// The source and sender of the datagram that is being answered.
  private var answering: (source: NodeAddress, node: NodeName)?

  private let loop: EventLoop
  /// The gossip ports, one for each of this node's address families.
  private let ports: [GossipPort]
  package private(set) var peers: PeerAddresses
  private var seeds: [Seed] = []
  private let seal: GossipSeal
  private let outputs: Outputs
  private var swim: SWIM
  /// The cached `members` and `livePeers`, or nil after a change.
  private var listed: [Member]?
  private var listedPeers: [NodeName]?
  private var registrations: [Registration] = []
  private var leaveWaiters: [CheckedContinuation<Void, Never>] = []
  private var timer: TimerToken?
  private var isStopped: Bool = false
  private let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: GossipLimits.datagramBytesMax, alignment: 8)

  /// Binds the gossip port immediately, so that a port conflict is reported before anything starts.
  package init(
    loop: EventLoop, bind addresses: [SocketAddress], local: MemberRecord, seal: GossipSeal, seed: UInt64, outputs: Outputs
  ) throws(SystemError) {
    self.loop = loop
    self.seal = seal
    self.outputs = outputs
    ports = try addresses.map { address throws(SystemError) in try GossipPort(address) }
    peers = PeerAddresses(local: local.hosts)
    swim = SWIM(local: local, seed: seed, at: EventLoop.monotonicNow())
  }

  deinit { buffer.deallocate() }

  package func start() throws(SystemError) {
    guard !isStopped else { return }
    for port in ports { registrations.append(try loop.register(port.socket.descriptor, self, awaitsRoom: false)) }
  }

  /// Joins the cluster through these seeds, which list each node's most likely address first.
  package func join(_ seeds: [Seed]) {
    self.seeds = seeds
    // Go backwards, so that a node's first entry is applied last and wins.
    for seed in seeds.reversed() where swim.member(seed.name) == nil { peers.update(seed.name, to: seed.hosts) }
    feed(.join(seeds))
  }

  /// Returns when the other members have been told that this node leaves.
  package nonisolated(nonsending) func leave() async {
    await withCheckedContinuation { continuation in
      leaveWaiters.append(continuation)
      feed(.leave)
    }
  }

  package func stop() {
    isStopped = true
    for registration in registrations { loop.deregister(registration) }
    registrations = []
    if let timer = timer.take() { loop.cancel(timer) }
  }

  /// Resets a node's replay window. A rejected process may have used its name, making its real datagrams look like replays.
  package func forgetDatagrams(of node: NodeName) { seal.forget(node) }

  /// The gossip keys of the log, oldest first.
  ///
  /// - Parameter areRemembered: the keys are from before this start, so they need no time to spread. Waiting would mean sealing
  ///   with the join secret, which nodes that came with a token do not accept.
  package func take(_ keys: [(id: UInt8, bytes: [UInt8])], areRemembered: Bool = false) {
    seal.take(keys, at: areRemembered ? .zero : EventLoop.monotonicNow())
  }

  package func prove(by pairCipher: @escaping (NodeName) -> AEAD?) { seal.pairCipher = pairCipher }

  /// Sets which nodes are control and worker nodes. `classes` is nil until the first worker token, and from then on every datagram
  /// must prove its sender.
  package func take(_ classes: NodeClasses?) {
    swim.classes = classes
    seal.provenSender = classes == nil ? nil : swim.local.name
  }

  /// Whether a message of gossip or of the registry is within its sender's allowance.
  package func admits(bytes: Int, from node: NodeName) -> Bool {
    let isWorker: Bool = swim.classes?.workerNodes[node] != nil
    guard isWorker else { return true }
    if allowance.admits(bytes: bytes, from: node, at: EventLoop.monotonicNow()) { return true }
    refused.claims &+= 1
    return false
  }

  /// Drops all state of a node that the cluster has removed.
  package func forget(_ node: NodeName) {
    seal.forget(node)
    allowance.forget(node)
    feed(.forget(node))
  }

  /// The member list. It is cached until a member changes, so that comparing two copies takes constant time.
  package var members: [Member] {
    let all: [Member] = listed ?? swim.members
    listed = all
    return all
  }
  package var livePeers: [NodeName] {
    let local: NodeName = swim.local.name
    let all: [NodeName] = listedPeers ?? members.compactMap { $0.state.isLive && $0.name != local ? $0.name : nil }
    listedPeers = all
    return all
  }
  package var memberCount: Int { swim.memberCount }
  package var liveCount: Int { swim.liveCount }
  package func member(_ name: NodeName) -> Member? { swim.member(name) }
  package func use(linked: [NodeName]?) { swim.linked = linked }
  package var localHealthScore: Int { swim.localHealthScore }
  package var gracePeriod: Duration { swim.gracePeriod(at: EventLoop.monotonicNow()) }
  package var unreachedByUDP: [NodeName] {
    members.filter { $0.state == .alive && pings.isSilent($0.name, at: loop.now) }.map(\.name)
  }

  /// Passes an input to SWIM. Updates this driver's tables for the changed members and reports them, before any other effect.
  package func feed(_ input: SWIM.Input) {
    guard !isStopped else { return }
    var effects: [SWIM.Effect] = []
    let now: Instant = EventLoop.monotonicNow()
    swim.handle(input, at: now, into: &effects)
    switch input {
    case .datagram(let message, _): digests.heard(message.registryDigest, from: message.sender, at: now)
    case .stream(let message, let peer): digests.heard(message.registryDigest, from: peer, at: now)
    case .registryDigest(let digest): digests.changed(to: digest, at: now)
    default: break
    }
    var changes: [MemberChange] = []
    for case .memberChanged(let change) in effects {
      changes.append(change)
      listed = nil
      listedPeers = nil
      guard let name = change.name else { continue }
      peers.update(name, to: change.new?.hosts ?? seeds.first { $0.name == name }?.hosts)
      pings.forget(name)
      if change.new?.state.isLive != true { digests.forget(name) }
      if let old = change.old, nodeAt[old.address] == name { nodeAt[old.address] = nil }
      // A live member takes over its address. A dead one gets it only if no other member has it.
      if let new = change.new, new.state.isLive || nodeAt[new.address] == nil { nodeAt[new.address] = name }
    }
    // Report the changes in one batch: a full sync brings hundreds, and each notification scans all members.
    if !changes.isEmpty { outputs.membersChanged(changes) }
    for effect in effects { perform(effect) }
    arm()
  }

  /// Handles a SWIM message that arrived on the link with `peer`.
  package func receive(_ bytes: [UInt8], from peer: NodeName) {
    guard let message = try? SWIMMessage(decoding: bytes) else {
      refused.unreadable &+= 1
      return
    }
    feed(.stream(message, from: peer))
  }

  package func receive(_ event: LinkEvent) {
    switch event {
    case .up(let node, let incarnation, _, _): feed(.linkUp(node, incarnation: incarnation))
    case .down(let node, .closed, _): feed(.linkDown(node, .closed))
    case .down(let node, .reset, _): feed(.linkDown(node, .reset))
    case .down(let node, .timedOut, _): feed(.linkDown(node, .timedOut))
    case .leaving(let node, _): if let member = member(node) { feed(.peerLeaving(node, incarnation: member.incarnation)) }
    default: break
    }
  }

  private func perform(_ effect: SWIM.Effect) {
    switch effect {
    case .sendDatagram(let message, let address): send(message, to: address)
    case .sendStream(let message, let node, let address): outputs.sendStream(message.encoded(), node, address)
    case .memberChanged: break
    case .incarnationRaised(let incarnation):
      listed = nil
      seal.life = incarnation
      outputs.incarnationRaised(incarnation)
    case .registryDiffers(let node, let digest): outputs.registryDiffers(node, digest)
    case .claimRejected: refused.claims &+= 1
    case .leaveCompleted: for waiter in exchange(&leaveWaiters, with: []) { waiter.resume() }
    }
  }

  private func send(_ message: SWIMMessage, to address: NodeAddress) {
    guard let target = peers.destination(for: address),
      let port = ports.first(where: { $0.socket.address.ip?.isV6 == target.ip?.isV6 })
    else { return }
    pings.sent(message, at: loop.now)
    // A reply is sealed for the node that has just written from this address, which may not be a known member yet.
    let peer = answering?.source == address ? answering?.node : nodeAt[address]
    seal.seal(message.encoded(), for: peer, at: EventLoop.monotonicNow())?.withUnsafeBytes {
      _ = port.socket.send($0, to: target)
    }
  }

  package func ready(_ readiness: Readiness) {
    guard readiness.contains(.readable) else { return }
    for port in ports { read(port) }
  }

  private func read(_ port: GossipPort) {
    // Edge-triggered: read until empty, but let the loop do other work between batches.
    for _ in 0..<GossipLimits.datagramsPerTurn {
      switch port.socket.receive(into: buffer) {
      case .datagram(let count, let sender, let truncated): receive(count: count, from: sender, truncated: truncated)
      case .wouldBlock: return
      case .failed: continue
      }
    }
    loop.schedule(after: .zero) { [weak self] in self?.read(port) }
  }

  private func receive(count: Int, from sender: SocketAddress, truncated: Bool) {
    guard !truncated, let address = peers.member(at: sender) else {
      refused.unreadable &+= 1
      return
    }
    let datagram = Array(UnsafeRawBufferPointer(rebasing: buffer[..<count]))
    let host = sender.ip.map { "\($0)" } ?? address.host
    guard let message = seal.open(datagram[...], isBarred: { outputs.isBarred($0, host) }) else { return }
    guard admits(bytes: count, from: message.sender) else { return }
    pings.received(message)
    answering = (address, message.sender)
    defer { answering = nil }
    feed(.datagram(message, from: address))
  }

  private func arm() {
    if let timer { loop.cancel(timer) }
    timer = swim.nextDeadline.map { loop.schedule(at: $0, self) }
  }

  package func timerFired(_ token: TimerToken) {
    timer = nil
    feed(.tick)
  }
}

private final class GossipPort {
  let socket: DatagramSocket
  init(_ address: SocketAddress) throws(SystemError) { socket = try DatagramSocket(boundTo: address) }
}

extension SocketAddress {
  package init?(_ address: NodeAddress) {
    guard let ip = IPAddress(address.host) else { return nil }
    self = .ip(ip, port: address.port)
  }
}

extension NodeAddress {
  init?(_ address: SocketAddress) {
    guard case .ip(let ip, let port) = address else { return nil }
    self.init(host: "\(ip)", port: port)
  }
}
