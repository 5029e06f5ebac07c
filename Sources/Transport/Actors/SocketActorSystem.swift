import Distributed
import Primitives
import Synchronization

/// The distributed actor system of the mesh: actors call each other over the links of a `FrameCarrier`.
///
/// A call is made at most once. It ends with its result, the callee's `MeshError`, `timeout`, `cancelled`, or
/// `nodeUnreachable` as soon as its link is gone; the caller decides whether to try again. Calls from one node to one actor
/// start in the order in which they were made.
public final class SocketActorSystem: DistributedActorSystem {
  public typealias ActorID = MeshActorID
  public typealias SerializationRequirement = any Codable
  public typealias InvocationEncoder = MeshInvocationEncoder
  public typealias InvocationDecoder = MeshInvocationDecoder
  public typealias ResultHandler = MeshResultHandler

  public let node: NodeName
  public let linkExecutor: LinkExecutor
  private let carrier: any FrameCarrier
  private let gate: CallGate?
  private let names = TargetNames()
  private let deadlines = DeadlineQueue()
  private let counters = CallCounters()
  private let actors = ActorRegistry()
  private let watches: WatchTable
  private let state = Mutex(State())
  private let traced = Mutex<(@Sendable (TracedCall) -> Void)?>(nil)

  private struct State {
    var sessions: [LinkID: CallSession] = [:]
    var nextWatch: UInt64 = 0
    var isShutDown = false
  }

  /// Attaches to the carrier, which must not have started.
  ///
  /// - Parameter gate: without one, every peer may call every target.
  public convenience init(carrier: any FrameCarrier, gate: CallGate? = nil) {
    self.init(carrier: carrier, gate: gate, pause: { try await Task.sleep(for: $0) })
  }

  init(carrier: any FrameCarrier, gate: CallGate? = nil, pause: @escaping @Sendable (Duration) async throws -> Void) {
    node = carrier.localNode
    linkExecutor = LinkExecutor(loop: (carrier as? LinkNetwork)?.loop)
    self.carrier = carrier
    self.gate = gate
    watches = WatchTable(carrier: carrier, life: { [actors] in actors.life(of: $0) }, pause: pause)
    carrier.onFrame([.request, .reply, .cancel, .route]) { [weak self] peer, frame in self?.receive(frame, from: peer) }
    carrier.onFrame([.watch, .watching, .terminated, .unwatch]) { [weak self] peer, frame in
      self?.receive(watch: frame, from: peer)
    }
    carrier.onLinkClosed { [weak self] peer, reason in
      self?.closeSession(peer.link, .unreachable(reason))
      self?.watches.linkClosed(peer)
    }
  }

  /// Refuses new calls as `unavailable`, cancels those that run and fails those that wait.
  public func shutDown() {
    let sessions = state.withLock { state in
      state.isShutDown = true
      defer { state.sessions = [:] }
      return state.sessions
    }
    for session in sessions.values { session.close(.unreachable("this node is shutting down")) }
    deadlines.stop()
    watches.close()
  }

  // MARK: Actors

  public func resolve<Act: DistributedActor>(id: MeshActorID, as actorType: Act.Type) throws -> Act?
  where Act.ID == MeshActorID {
    guard id.node == node else { return nil }
    guard let found = actors.recipient(id.name)?.actor else {
      throw MeshError(.unknownActor, "no actor '\(id.name)' lives on this node (\(node))")
    }
    guard let actor = found as? Act else {
      throw MeshError(.unknownActor, "'\(id.name)' on this node (\(node)) is not a \(Act.self)")
    }
    return actor
  }

  public func assignID<Act: DistributedActor>(_ actorType: Act.Type) -> MeshActorID where Act.ID == MeshActorID {
    if let reserved = ReservedName.current?.take(for: actorType, on: node) { return reserved }
    let wellKnown = (actorType as? any MeshActor.Type)?.name
    if let wellKnown, actors.reserve(wellKnown) { return MeshActorID(node: node, name: wellKnown) }
    return MeshActorID(node: node, name: "\(wellKnown ?? "\(actorType)")#\(actors.unusedLife())")
  }

  /// Creates an actor that other nodes find by an instance name: `makeActor(named: "lobby") { Room(actorSystem: $0) }`.
  ///
  /// - Throws: `conflict` while an actor of this type and name lives on this node.
  public nonisolated(nonsending) func makeActor<Act: MeshActor>(
    named instance: String, _ make: nonisolated(nonsending) (SocketActorSystem) async throws -> Act
  ) async throws -> Act {
    let id = MeshActorID(node: node, name: try Act.name(ofInstance: instance))
    guard actors.reserve(id.name) else { throw MeshError(.conflict, "the actor \(id) exists already") }
    let reserved = ReservedName(id, for: Act.self)
    defer { if let unused = reserved.take(for: Act.self, on: node) { resignID(unused) } }
    return try await ReservedName.$current.withValue(reserved) { try await make(self) }
  }

  public func actorReady<Act: DistributedActor>(_ actor: Act) where Act.ID == MeshActorID {
    // An actor that is no `MeshActor` has no list of targets: other nodes cannot call it.
    guard let actor = actor as? any MeshActor else { return }
    let recipient = Recipient(actor, life: actors.unusedLife())
    if let ended = actors.insert(recipient, as: actor.id.name) { watches.ended(actor.id, life: ended.life) }
  }

  public func resignID(_ id: MeshActorID) {
    let ended = actors.removeEnded(id.name)
    // If a new actor has already taken the name, leave its watches alone.
    guard ended != nil || actors.recipient(id.name) == nil else { return }
    watches.forget(.actor(id))
    if let ended { watches.ended(id, life: ended.life) }
  }

  /// Throws unless the actor exists. It calls an empty function name, which a node rejects only after finding the actor.
  func reach(_ id: MeshActorID) async throws {
    do {
      _ = try await perform(id, "", makeInvocationEncoder())
    } catch {
      guard error.code == .unknownTarget else { throw error }
    }
  }

  // MARK: Watches

  /// Calls `told` once when the actor is gone, at once if it is gone already; see `LifecycleWatch` for what that means.
  ///
  /// - Throws: `overloaded` when too many are watched, `nodeUnreachable` when no address of its node is known.
  public func watch(_ actor: MeshActorID, told: @escaping @Sendable (Termination) -> Void) throws(MeshError) -> ActorWatch {
    let watch = state.withLock { state in
      state.nextWatch &+= 1
      return ActorWatch(actor: actor, number: state.nextWatch)
    }
    try watches.watch(actor, for: .closure(watch.number), told: told)
    return watch
  }

  /// Cancels a watch. Its callback is not called, unless the notification is already in flight.
  public func unwatch(_ watch: ActorWatch) { watches.unwatch(watch.actor, for: .closure(watch.number)) }

  func watch(_ actor: MeshActorID, for watcher: Watcher, told: @escaping WatchTable.Told) throws(MeshError) {
    try watches.watch(actor, for: watcher, told: told)
  }

  func unwatch(_ actor: MeshActorID, for watcher: Watcher) { watches.unwatch(actor, for: watcher) }

  /// Sets the nodes that are dead or have left. Watchers of their actors are notified, and pending calls to them fail now instead
  /// of when the link times out.
  public func update(gone: Set<NodeName>) {
    let new = watches.update(gone: gone)
    guard !new.isEmpty else { return }
    let sessions = state.withLock { $0.sessions.values.filter { new.contains($0.peer.node) } }
    for session in sessions { session.giveUp("the cluster has given it up") }
  }

  private func receive(watch frame: Frame, from peer: LinkPeer) {
    // An unparsable frame comes from a newer version. Ignoring it only costs that peer its watch.
    switch frame.kind {
    case .watch:
      if let request = try? WatchRequest(parsing: frame.body) { watches.receivedWatch(frame.id, request, from: peer) }
    case .watching:
      if let life = try? WatchedLife(parsing: frame.body).life { watches.receivedWatching(frame.id, life: life, from: peer) }
    case .terminated:
      if let termination = Termination(parsing: frame.body) {
        watches.receivedTerminated(frame.id, termination, from: peer)
      }
    case .unwatch: watches.receivedUnwatch(frame.id, from: peer)
    default: return
    }
  }

  // MARK: Calls made here

  public func makeInvocationEncoder() -> MeshInvocationEncoder { MeshInvocationEncoder(trace: RemoteCall.trace) }

  public func remoteCall<Act: DistributedActor, Failure: Error, Success: Codable>(
    on actor: Act, target: RemoteCallTarget, invocation: inout MeshInvocationEncoder, throwing: Failure.Type,
    returning: Success.Type
  ) async throws -> Success where Act.ID == MeshActorID {
    let target = try names.onWire(target, of: Act.self, types: invocation.types)
    let body = try await perform(actor.id, target, invocation)
    try TypedErrorReply.rethrow(body, of: Act.self, in: self)
    let tape: ValueTape
    do {
      guard body.first == ReplyStatus.value.rawValue else { throw ValueError.mismatch(expected: "a result") }
      tape = try ValueTape(body, from: 1, count: 1)
      tape.system = self
      return try tape.decodeChecked(Success.self, at: 0)
    } catch {
      throw MeshError(.badArguments, "the result of \(actor.id) is not a \(Success.self): \(ValueError.text(error))")
    }
  }

  public func remoteCallVoid<Act: DistributedActor, Failure: Error>(
    on actor: Act, target: RemoteCallTarget, invocation: inout MeshInvocationEncoder, throwing: Failure.Type
  ) async throws where Act.ID == MeshActorID {
    let target = try names.onWire(target, of: Act.self, types: invocation.types)
    let body = try await perform(actor.id, target, invocation)
    try TypedErrorReply.rethrow(body, of: Act.self, in: self)
    guard body == [ReplyStatus.void.rawValue] else {
      throw MeshError(.badArguments, "\(actor.id) answered with a result where none belongs")
    }
  }

  /// Sends the call and returns the body of its reply, which is not a `MeshError`.
  private func perform(
    _ id: MeshActorID, _ target: String, _ invocation: MeshInvocationEncoder
  ) async throws(MeshError) -> [UInt8] {
    let now = ContinuousClock.now
    let deadline = RemoteCall.outboundDeadline(now: now)
    guard deadline > now else { throw MeshError(.timeout, "the deadline passed before \(id) was called") }
    guard !Task.isCancelled else { throw MeshError(.cancelled, "the caller's task was cancelled") }
    counters.callsSent.add(1, ordering: .relaxed)
    let route = CallRoute(actor: id.name, target: target)
    var result = await exchange(route, invocation, deadline, with: id.node)
    if case .failure(.linkEnded) = result {
      // The link was replaced after it was chosen, so the call was never sent. Retry once.
      result = await exchange(route, invocation, deadline, with: id.node)
    }
    let body = try result.mapError { MeshError($0, of: id.node) }.get()
    guard body.first == ReplyStatus.error.rawValue else { return body }
    var reader = ByteReader(body[1...])
    do {
      throw try MeshError(parsingReply: &reader)
    } catch let error as MeshError {
      throw error
    } catch {
      throw MeshError(.internal, "the error from \(id) cannot be read")
    }
  }

  private func exchange(
    _ route: CallRoute, _ invocation: MeshInvocationEncoder, _ deadline: ContinuousClock.Instant, with node: NodeName
  ) async -> Result<[UInt8], CallFailure> {
    guard let link = carrier.link(to: node) else { return .failure(.unreachable("no address is known")) }
    guard let session = session(for: LinkPeer(node: node, link: link)) else {
      return .failure(.error(.unavailable, "this node is shutting down"))
    }
    let call = session.reserve()
    let result = await withTaskCancellationHandler {
      await withCheckedContinuation { continuation in
        session.start(
          call, route: route, invocation: invocation, deadline: deadline, continuation)
        if Task.isCancelled { session.cancel(call) } else { deadlines.add(deadline, session: session, call: call) }
      }
    } onCancel: {
      session.cancel(call)
    }
    if case .failure(.linkEnded) = result, session.isIdle {
      // The link may have closed before the session was created, in which case the session would leak.
      closeSession(link, .linkEnded)
    }
    return result
  }

  private func session(for peer: LinkPeer) -> CallSession? {
    state.withLock { state in
      guard !state.isShutDown else { return nil }
      if let known = state.sessions[peer.link] { return known }
      let new = CallSession(peer: peer, carrier: carrier, counters: counters)
      state.sessions[peer.link] = new
      return new
    }
  }

  private func closeSession(_ link: LinkID, _ failure: CallFailure) {
    state.withLock { $0.sessions.removeValue(forKey: link) }?.close(failure)
  }

  // MARK: Calls served here

  private func receive(_ frame: Frame, from peer: LinkPeer) {
    guard let session = session(for: peer) else {
      if frame.kind == .request { refuse(frame.id, MeshError(.unavailable, "\(node) is shutting down"), to: peer) }
      return
    }
    switch frame.kind {
    case .request: receive(request: frame, from: peer, on: session)
    case .reply: session.reply(frame.id, body: frame.body)
    case .cancel: session.cancelInbound(frame.id)
    case .route:
      // Ignore an invalid route: the requests that use it then fail with an explicit error.
      guard let route = try? CallRoute(parsing: frame.body) else { return }
      // A system with a `CallGate` is the mesh, which has too few actors to need `spareRoute`.
      if gate == nil || frame.id != CallSession.spareRoute { session.learn(frame.id, route) }
    default: return
    }
  }

  private func receive(request frame: Frame, from peer: LinkPeer, on session: CallSession) {
    do throws(MeshError) {
      try serve(frame, from: peer, on: session)
      counters.callsServed.add(1, ordering: .relaxed)
    } catch {
      counters.callsRefused.add(1, ordering: .relaxed)
      refuse(frame.id, error, to: session.peer)
    }
  }

  private func refuse(_ call: UInt64, _ error: MeshError, to peer: LinkPeer) {
    _ = carrier.send(Frame(kind: .reply, lane: .calls, id: call, body: error.replyBody), on: peer.link)
  }

  /// Checks everything that can be checked without decoding arguments, then puts the call into its actor's mailbox.
  private func serve(_ frame: Frame, from peer: LinkPeer, on session: CallSession) throws(MeshError) {
    let head: CallHead
    do {
      head = try CallHead(parsing: frame.body)
    } catch {
      throw MeshError(.badArguments, "the head of the call cannot be read: \(error)")
    }
    guard !head.hasGenerics else { throw MeshError(.invalid, "calls with generic substitutions are refused") }
    guard let route = session.route(head.route) else {
      throw MeshError(.unknownTarget, "route \(head.route) was not announced on this link")
    }
    guard let recipient = actors.recipient(route.actor), recipient.actor != nil else {
      throw MeshError(.unknownActor, "no actor '\(route.actor)' lives on \(node)")
    }
    let caller = peer.node
    let target = try recipient.target(route.target, actor: route.actor)
    let mailbox = try recipient.mailbox(for: gate?(target, peer) ?? .inSharedMailbox, of: caller, bytes: frame.body.count)
    guard head.arguments == target.arguments.count else {
      throw MeshError(
        .badArguments,
        "\(target.name) takes \(target.arguments.count) arguments; the call has \(head.arguments)")
    }
    let remaining = min(Duration.milliseconds(head.remainingMilliseconds), CallLimits.timeoutMax)
    let arrived = ContinuousClock.now
    let deadline = arrived.advanced(by: remaining)
    let body = frame.body
    let call = InboundCall(caller: caller, id: frame.id, order: target.order, bytes: body.count) { [weak self] call in
      let reply = await Self.run(call, of: peer, target, on: recipient, body: body, head: head, deadline: deadline)
      session.finish(call.id, body: reply)
      if let trace = head.trace, let self { self.note(trace, call, of: route.actor, since: arrived, reply) }
    }
    guard session.accept(call) else { throw MeshError(.invalid, "call \(frame.id) is already being served on this link") }
    guard mailbox.push(call) else {
      session.abandon(call.id)
      throw MeshError(.overloaded, "the mailbox of '\(route.actor)' on \(node) is full")
    }
  }

  private func note(
    _ trace: CallTrace, _ call: InboundCall, of actor: String, since arrived: ContinuousClock.Instant, _ reply: [UInt8]
  ) {
    guard let report = traced.withLock({ $0 }) else { return }
    report(
      TracedCall(
        actor: actor, caller: call.caller, trace: trace, duration: arrived.duration(to: .now),
        failed: reply.first == ReplyStatus.error.rawValue || reply.first == ReplyStatus.typedError.rawValue))
  }

  private static func run(
    _ call: InboundCall, of peer: LinkPeer, _ target: MeshTarget, on recipient: Recipient, body: [UInt8], head: CallHead,
    deadline: ContinuousClock.Instant
  ) async -> [UInt8] {
    guard !call.isCancelled else { return MeshError(.cancelled, "the caller cancelled the call before it ran").replyBody }
    guard ContinuousClock.now < deadline else {
      return MeshError(.timeout, "the deadline passed while the call waited; it did not run").replyBody
    }
    let inbound = RemoteCall.Context(call: call, peer: peer, deadline: deadline)
    defer { call.isAnswered.store(true, ordering: .relaxed) }
    return await RemoteCall.$inbound.withValue(inbound) {
      guard let trace = head.trace else { return await recipient.execute(target, body: body, head: head) }
      return await RemoteCall.$trace.withValue(trace) { await recipient.execute(target, body: body, head: head) }
    }
  }

  // MARK: Numbers

  /// Sets a callback for each traced call served here, so that a trace can be followed from node to node.
  public func onTracedCall(_ report: @escaping @Sendable (TracedCall) -> Void) { traced.withLock { $0 = report } }

  /// The counters of the system since it was made.
  public var statistics: CallStatistics {
    CallStatistics(
      callsSent: counters.callsSent.load(ordering: .relaxed),
      callsServed: counters.callsServed.load(ordering: .relaxed),
      callsRefused: counters.callsRefused.load(ordering: .relaxed),
      unexpectedReplies: counters.unexpectedReplies.load(ordering: .relaxed),
      lostReplies: counters.lostReplies.load(ordering: .relaxed),
      watchesMade: watches.counts.made, watchesServed: watches.counts.served)
  }
}

public struct CallStatistics: Hashable, Sendable, Codable {
  public var callsSent: UInt64
  public var callsServed: UInt64
  /// Calls answered with an error before they reached an actor.
  public var callsRefused: UInt64
  /// Replies that no call waited for: late, unknown or twice.
  public var unexpectedReplies: UInt64
  /// The number of replies dropped because the send queue to the caller was full.
  public var lostReplies: UInt64
  /// The current watches: those made by this node, and those that peers have on its actors.
  public var watchesMade: Int
  public var watchesServed: Int
}
