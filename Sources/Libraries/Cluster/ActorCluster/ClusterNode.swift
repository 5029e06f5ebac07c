import Dispatch
import Distributed
import Membership
import Networking
import Primitives
import Transport

/// An actor system whose nodes find each other and detect failures by gossip (docs/internals/actors.md).
///
/// The actor runs on the network thread, to which the SWIM driver is confined.
public actor ClusterNode {
  /// A node of the cluster, as this node sees it.
  public struct Member: Hashable, Sendable {
    public enum State: Sendable { case alive, suspect, dead, left }

    public let name: String
    public let address: String
    public let state: State
    /// Differs after each start of the node, even if nobody saw it die.
    public let life: UInt64
  }

  /// The delay between join attempts. Each does a DNS lookup, so it is longer than the retry delay of `find`.
  private static let joinPause: Duration = .milliseconds(250)

  public nonisolated var system: SocketActorSystem { node.system }
  /// Where the node listens, with the port that the kernel chose if 0 was asked for.
  public nonisolated var address: String { node.address }
  public nonisolated var unownedExecutor: UnownedSerialExecutor { system.linkExecutor.serialExecutor }
  /// All known nodes with this one, sorted by name.
  public private(set) var members: [Member] = []

  private let node: ActorNode
  private var links: LinkNetwork { node.network }
  /// The driver's outputs keep this node alive until `stop`.
  private var gossip: MembershipDriver?
  private var seeds: [NodeName: Seed] = [:]
  /// The incarnation at the other end of each link that is up.
  private var linked: [NodeName: UInt64] = [:]
  private var subscribers: [Int: AsyncStream<[Member]>.Continuation] = [:]
  private var nextSubscriber = 0
  private var stopping: Task<Void, Never>?

  /// Starts a cluster of one node, which runs until `stop`.
  ///
  /// - Parameters:
  ///   - address: the IP address and port at which the other nodes reach this one by TCP and UDP, such as `10.0.0.1:7001`.
  ///   - secret: at least 16 random bytes. Whoever has them may join, and call every function that is open to peers.
  public init(name: String, address: String, secret: String) async throws {
    guard try SocketAddress(parsing: address).ip?.isUnspecified == false else {
      throw MeshError(.invalid, "other nodes cannot reach \(address); use an address of this machine")
    }
    node = try ActorNode(name: name, address: address, secret: secret)
    do {
      try startGossip(secret: secret)
    } catch {
      await node.stop()
      throw error
    }
  }

  /// Joins the cluster of the node at `HOST:PORT`. Waits for that node to start, for as long as a call may take.
  ///
  /// All addresses of a host name are contacted, except this node's own, and one of them has to answer.
  public func join(_ seed: String) async throws {
    let deadline = RemoteCall.outboundDeadline(now: .now)
    let names = try await node.retry(until: deadline, pause: Self.joinPause) { try await contact(seed) }
    try await node.retry(until: deadline) {
      // `contact` returns no name if the seed is this node itself.
      let isOwnSeed = names.isEmpty
      if isOwnSeed || names.contains(where: { gossip?.member($0)?.state == .alive }) { return }
      throw MeshError(.timeout, "\(seed) has not sent its members; a seed has to be a ClusterNode")
    }
  }

  /// Yields `members` now and after each change, until the node stops. A slow reader skips to the latest list.
  public func memberUpdates() -> AsyncStream<[Member]> {
    let (stream, subscriber) = AsyncStream.makeStream(of: [Member].self, bufferingPolicy: .bufferingNewest(1))
    nextSubscriber += 1
    subscribers[nextSubscriber] = subscriber
    subscriber.onTermination = { [weak self, nextSubscriber] _ in Task { await self?.unsubscribe(nextSubscriber) } }
    subscriber.yield(members)
    if gossip == nil { subscriber.finish() }
    return stream
  }

  /// Finds an actor on any member. Waits for another node and its actor to start, for as long as a call may take.
  public nonisolated func find<Act: DistributedActor>(_ type: Act.Type, named name: String? = nil, on member: String)
    async throws -> Act where Act.ActorSystem == SocketActorSystem
  {
    try await node.find(type, named: name, on: member)
  }

  /// Leaves the cluster, fails the open calls and frees the port.
  public func stop() async {
    if stopping == nil { stopping = Task { await leave() } }
    await stopping?.value
  }

  private func leave() async {
    await gossip?.leave()
    gossip.take()?.stop()
    for subscriber in subscribers.values { subscriber.finish() }
    await node.stop()
  }

  private func unsubscribe(_ subscriber: Int) { subscribers[subscriber] = nil }

  private func startGossip(secret: String) throws {
    let bound = try SocketAddress(parsing: address)
    guard let advertised = NodeAddress(bound) else { preconditionFailure("a node listens at an IP address") }
    var outputs = MembershipDriver.Outputs()
    outputs.membersChanged = { [self] _ in membersChanged() }
    outputs.sendStream = { [links] message, node, address in
      if let target = SocketAddress(address) { links.learn(node, at: target) }
      links.send(.membership, .urgent, to: node, body: message)
    }
    let local = links.local
    let driver = try MembershipDriver(
      loop: links.loop, bind: [bound],
      local: MemberRecord(name: local.name, address: advertised, life: local.incarnation),
      seal: GossipSeal(joinSecret: Array(secret.utf8), cluster: local.cluster, life: local.incarnation),
      seed: .random(in: .min ... .max), outputs: outputs)
    try driver.start()
    gossip = driver
    node.onLinkEvent { [weak self] event in self?.assumeIsolated { $0.receive(event) } }
    links.onFrame(.membership) { [weak self] peer, body in self?.assumeIsolated { $0.gossip?.receive(body, from: peer) } }
    // Arm the timer with a first tick, or SWIM would mistake the wait for its first peer for a process stall.
    driver.feed(.tick)
    membersChanged()
  }

  private func receive(_ event: LinkEvent) {
    gossip?.receive(event)
    switch event {
    case .up(let node, let incarnation, _, _): linked[node] = incarnation
    case .down(let node, _, _): linked[node] = nil
    default: return
    }
    updateGone()
  }

  /// Tells the actor system which nodes are gone. A node that is linked with a newer incarnation does not count: it has restarted,
  /// and gossip still reports the death of its previous process.
  private func updateGone() {
    guard let all = gossip?.members else { return }
    let gone = all.filter { member in
      let hasRestarted = linked[member.name, default: 0] > member.incarnation
      return !member.state.isLive && !hasRestarted
    }
    system.update(gone: Set(gone.map(\.name)))
  }

  private func membersChanged() {
    guard let all = gossip?.members else { return }
    links.setPeers(all.filter(\.state.isLive).reduce(into: [:]) { $0[$1.name] = SocketAddress($1.address) })
    updateGone()
    let previous = exchange(&members, with: all.map(Member.init))
    guard previous != members else { return }
    for subscriber in subscribers.values { subscriber.yield(members) }
    // SWIM stops contacting a member that has left. A restarted seed knows no other node, so keep trying to join it.
    if all.contains(where: { $0.state == .left && seeds[$0.name] != nil }) { Task { gossip?.join(Array(seeds.values)) } }
  }

  /// Starts a SWIM member exchange with the nodes that a seed address resolves to, and returns their names.
  private func contact(_ seed: String) async throws -> [NodeName] {
    var names: [NodeName] = []
    var failure: (any Error)?
    for target in try await lookUp(seed) where target.description != address {
      do {
        let name = try await links.connect(toSeed: target)
        names.append(name)
        seeds[name] = NodeAddress(target).map { Seed(name: name, address: $0) }
        gossip?.join(Array(seeds.values))
        // The link came up before SWIM had the seed's address.
        gossip?.feed(.linkUp(name, incarnation: 0))
      } catch {
        failure = error
      }
    }
    if names.isEmpty, let failure { throw failure }
    return names
  }

  /// The resolver blocks, so it runs on another thread. A name may begin to resolve only when its host starts.
  private func lookUp(_ seed: String) async throws -> [SocketAddress] {
    let hasPort = UInt16(seed.split(separator: ":").last ?? "") != nil
    let family = links.local.address.family
    return try await withCheckedThrowingContinuation { waiter in
      DispatchQueue.global().async {
        let addresses = Result { try SocketAddress.lookUp(seed, family: family) }
        waiter.resume(with: addresses.mapError { MeshError(hasPort ? .nodeUnreachable : .invalid, "\($0)") })
      }
    }
  }
}

extension ClusterNode.Member {
  fileprivate init(_ member: Membership.Member) {
    name = member.name.string
    address = member.address.description
    life = member.record.life
    switch member.state {
    case .alive: state = .alive
    case .suspect: state = .suspect
    case .dead: state = .dead
    case .left: state = .left
    }
  }
}
