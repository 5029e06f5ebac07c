import Glibc
import Networking
import Primitives
import Synchronization

/// The links of one node to its peers: accepts, dials, keeps alive, replaces, and carries frames in lanes.
///
/// Any thread may call it. Handlers and events run on the loop's thread and must return at once; set them before `listen`.
package final class LinkNetwork: FrameCarrier {
  package let loop: EventLoop
  package let local: LocalNode
  private let driver: LoopBound<LinkDriver>
  let shared: SharedLinks
  private let latestSecurity: Mutex<LinkSecurity>

  /// - Parameter wallSeconds: this node's wall clock, in seconds since 1970; peers are told it.
  /// - Throws: when the credentials do not work together, or the join secret is too short.
  package init(
    loop: EventLoop, local: LocalNode, credentials: LinkCredentials, versions: ProtocolRange = .links,
    wallSeconds: @escaping @Sendable () -> Int64 = { Int64(time(nil)) }, events: @escaping @Sendable (LinkEvent) -> Void
  ) throws(TLSError) {
    self.loop = loop
    self.local = local
    let shared = SharedLinks()
    self.shared = shared
    let security = try LinkSecurity(credentials)
    latestSecurity = Mutex(security)
    driver = LoopBound(
      LinkDriver(
        loop: loop, local: local, versions: versions, wallSeconds: wallSeconds, security: security, shared: shared,
        events: events), on: loop)
  }

  package var localNode: NodeName { local.name }

  /// Sets the callback that admits or denies each authenticated peer, on the event loop. Call before `listen`.
  package func onAdmission(
    _ judge: @escaping @Sendable (NodeName, LinkTrust, _ authorities: [[UInt8]], _ ownsFirst: Bool) -> LinkDenial?
  ) {
    shared.handlers.withLock { $0.admission = judge }
  }

  /// Sets the callback that validates an unknown peer's join token, on the event loop. Call before `listen`.
  package func onToken(_ judge: @escaping LinkTokenJudge) { shared.handlers.withLock { $0.token = judge } }

  /// Sets a callback, run on the loop, that extends peers' timeouts. Dropping a link under overload costs another handshake.
  package func allow(gracePeriod: @escaping @Sendable () -> Duration) {
    loop.post { [driver] in driver.value.gracePeriod = gracePeriod }
  }

  /// Accepts links at the local address, and returns it with the port the kernel chose where 0 was asked for.
  @discardableResult
  package func listen() throws(SystemError) -> SocketAddress {
    let socket = Acceptor.Box(try Listener(on: local.address))
    let address = socket.address
    loop.post { [driver] in driver.value.accept(on: socket) }
    if let second = local.secondAddress {
      let socket = Acceptor.Box(try Listener(on: second))
      loop.post { [driver] in driver.value.accept(on: socket) }
    }
    return address
  }

  /// Maintains a permanent link to each of these nodes. Links to others are opened only on demand.
  ///
  /// - Parameter unusedTime: how long any other link may be unused before it is closed, unless its peer keeps it. Nil keeps all links.
  package func setPeers(_ peers: [NodeName: SocketAddress], closingOthersAfter unusedTime: Duration? = nil) {
    shared.learn(peers)
    loop.post { [driver] in
      driver.value.unusedTime = unusedTime
      driver.value.setWanted(peers)
    }
  }

  /// Opens a link to whichever node listens at the address, and returns that node's name.
  package func connect(toSeed address: SocketAddress) async throws -> NodeName {
    try await withCheckedThrowingContinuation { waiter in
      let isPosted = loop.postUnlessStopped { [driver] in driver.value.dial(seed: address, for: waiter) }
      if !isPosted { waiter.resume(throwing: MeshError(.unavailable, "this node is shutting down")) }
    }
  }

  /// Whether frames for the node can be sent; dials nobody.
  package func hasAddress(of node: NodeName) -> Bool { shared.address(node) != nil || shared.current(node) != nil }

  /// Learns where a node accepts links, so that frames for it can be sent.
  package func learn(_ node: NodeName, at address: SocketAddress) { learn([node: address]) }
  package func learn(_ addresses: [NodeName: SocketAddress]) { shared.learn(addresses) }

  /// Replaces the credentials for new connections. If this node's certificate changed, links are reopened, and each old one
  /// closes once its calls complete.
  package func update(_ credentials: LinkCredentials) throws(TLSError) {
    let security = try LinkSecurity(credentials, after: latestSecurity.withLock { $0 })
    latestSecurity.withLock { $0 = security }
    loop.post { [driver] in driver.value.update(security) }
  }

  /// Sets the id that distinguishes this cluster from others of the same name. Links to other clusters are closed.
  package func belong(to cluster: ClusterID) { loop.post { [driver] in driver.value.belong(to: cluster) } }

  /// Sets the membership keys that new connections prove, in addition to the credentials.
  package func prove(_ keys: MemberKeys) { loop.post { [driver] in driver.value.memberKeys = keys } }

  /// Releases the held frames of a node that joined with a signed token and this CA, once the Raft log has admitted it.
  package func release(_ node: NodeName, authority: [UInt8]) {
    loop.post { [driver] in driver.value.release(node, authority: authority) }
  }

  /// Permanently stops presenting the join token on new connections.
  package func retireToken() { loop.post { [driver] in driver.value.isTokenRetired = true } }

  // MARK: Frames

  package func link(to node: NodeName) -> LinkID? { outbox(for: node)?.id }

  /// Sends a message to a node, dialling it when no link exists. Best effort: it may be lost with the link.
  @discardableResult
  package func send(_ kind: FrameKind, _ lane: Lane, to node: NodeName, body: [UInt8]) -> SendResult {
    guard let outbox = outbox(for: node) else { return .unknownNode }
    return outbox.send(Frame(kind: kind, lane: lane, body: body))
  }

  package func send(_ frame: Frame, on link: LinkID) -> SendResult { shared.outbox(link)?.send(frame) ?? .closed }

  private func outbox(for node: NodeName) -> Outbox? {
    let (outbox, isNew) = shared.outbox(for: node) { [driver] outbox in
      let loop = driver.loop
      loop.post { driver.value.wake(outbox) }
    }
    if isNew { loop.post { [driver] in driver.value.need(node) } }
    return outbox
  }

  /// Calls `handler` for each message of one of these kinds.
  package func onFrame(_ kinds: [FrameKind], _ handler: @escaping @Sendable (LinkPeer, Frame) -> Void) {
    shared.handlers.withLock { handlers in
      for kind in kinds { handlers.frames[kind] = handler }
    }
  }

  /// Calls `handler` for each message of a kind with the node that sent it.
  package func onFrame(_ kind: FrameKind, _ handler: @escaping @Sendable (NodeName, [UInt8]) -> Void) {
    onFrame([kind]) { peer, frame in handler(peer.node, frame.body) }
  }

  package func onLinkClosed(_ handler: @escaping @Sendable (LinkPeer, String) -> Void) {
    shared.handlers.withLock { $0.closed.append(handler) }
  }

  /// Reruns `onAdmission` for the given nodes that were admitted by the join secret alone, and closes denied links.
  package func judgeAgain(_ nodes: Set<NodeName>) { loop.post { [driver] in driver.value.judgeAgain(nodes) } }

  /// Closes the links to the node's process of this incarnation, and refuses it from now on. Its other processes are unaffected.
  package func refuseProcess(of node: NodeName, incarnation: UInt64, _ denial: LinkDenial) {
    loop.post { [driver] in driver.value.refuseProcess(of: node, incarnation: incarnation, denial) }
  }

  /// Ends all links, and refuses every peer from now on. It goes on dialling, so that the peers learn why.
  package func withdraw(_ denial: LinkDenial) { loop.post { [driver] in driver.value.withdraw(denial) } }

  /// Ends the links with a node that the cluster no longer wants.
  package func disconnect(_ node: NodeName, reason: String) {
    loop.post { [driver] in driver.value.disconnect(node, reason) }
  }

  // MARK: The end, and numbers

  /// Tells every peer that this node leaves, and ends all links. Returns when they have ended, at most a second later.
  package func close(reason: String) async {
    await withCheckedContinuation { continuation in
      loop.post { [driver] in driver.value.close(reason) { continuation.resume() } }
    }
  }

  /// The established links, by node.
  package func statistics() async -> [LinkStatistics] {
    await withCheckedContinuation { continuation in
      loop.post { [driver] in continuation.resume(returning: driver.value.statistics()) }
    }
  }
}

/// A network's links, as other threads see them.
final class SharedLinks: Sendable {
  struct Handlers {
    var frames: [FrameKind: @Sendable (LinkPeer, Frame) -> Void] = [:]
    var closed: [@Sendable (LinkPeer, String) -> Void] = []
    var token: LinkTokenJudge?
    var admission: (@Sendable (NodeName, LinkTrust, [[UInt8]], Bool) -> LinkDenial?)?
  }
  private struct State {
    var addresses: [NodeName: SocketAddress] = [:]
    var current: [NodeName: Outbox] = [:]
    var all: [LinkID: Outbox] = [:]
    var next: UInt64 = 1
    var isClosed = false
  }

  let handlers = Mutex(Handlers())
  private let state = Mutex(State())

  func learn(_ peers: [NodeName: SocketAddress]) {
    state.withLock { $0.addresses.merge(peers) { _, new in new } }
  }
  func address(_ node: NodeName) -> SocketAddress? { state.withLock { $0.addresses[node] } }
  func outbox(_ id: LinkID) -> Outbox? { state.withLock { $0.all[id] } }
  func current(_ node: NodeName) -> Outbox? { state.withLock { $0.current[node] } }

  /// The queue for a node, made when its address is known.
  func outbox(for node: NodeName, wake: @escaping @Sendable (Outbox) -> Void) -> (Outbox?, isNew: Bool) {
    state.withLock { state in
      if let current = state.current[node] { return (current, false) }
      guard !state.isClosed, state.addresses[node] != nil, state.current.count < LinkLimits.peersMax else {
        return (nil, false)
      }
      return (Self.make(node, &state, wake), true)
    }
  }

  /// The queue for a node's first link. Any thread may make a queue at any time, and its frames would never be sent if another
  /// took its place. So looking for one and making one are a single step.
  func waitingOrNewOutbox(_ node: NodeName, wake: @escaping @Sendable (Outbox) -> Void) -> Outbox {
    state.withLock { state in state.current[node] ?? Self.make(node, &state, wake) }
  }

  /// Makes a new queue for a link that is established; `isCurrent` when new frames are to go there.
  func makeOutbox(_ node: NodeName, isCurrent: Bool, wake: @escaping @Sendable (Outbox) -> Void) -> Outbox {
    state.withLock { state in
      let before = state.current[node]
      let outbox = Self.make(node, &state, wake)
      if !isCurrent { state.current[node] = before }
      return outbox
    }
  }

  private static func make(_ node: NodeName, _ state: inout State, _ wake: @escaping @Sendable (Outbox) -> Void) -> Outbox {
    let outbox = Outbox(id: LinkID(state.next), node: node, wake: wake)
    state.next &+= 1
    state.current[node] = outbox
    state.all[outbox.id] = outbox
    return outbox
  }

  /// Retires a queue: its in-flight calls keep using it, and new frames go to another.
  func takeOutOfUse(_ outbox: Outbox) {
    state.withLock { if $0.current[outbox.node] === outbox { $0.current[outbox.node] = nil } }
  }

  /// Drops a queue with what waits in it.
  func remove(_ outbox: Outbox) {
    outbox.close()
    state.withLock { state in
      state.all[outbox.id] = nil
      if state.current[outbox.node] === outbox { state.current[outbox.node] = nil }
    }
  }

  func close() { state.withLock { $0.isClosed = true } }
}
