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
  private let loopback: Loopback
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
  /// - Parameter gate: without one, every peer may call every target. With one, actors without a table take no remote call.
  package convenience init(carrier: any FrameCarrier, gate: CallGate? = nil) {
    self.init(carrier: carrier, gate: gate, pause: { try await Task.sleep(for: $0) })
  }

  init(carrier: any FrameCarrier, gate: CallGate? = nil, pause: @escaping @Sendable (Duration) async throws -> Void) {
    node = carrier.localNode
    linkExecutor = LinkExecutor(loop: (carrier as? LinkNetwork)?.loop)
    self.carrier = carrier
    self.gate = gate
    loopback = Loopback(node)
    watches = WatchTable(carrier: carrier, life: { [actors] in actors.recipient($0, life: $1)?.life }, pause: pause)
    for carrier in [carrier, loopback] {
      carrier.onFrame([.request, .reply, .cancel, .route]) { [weak self] peer, frame in self?.receive(frame, from: peer) }
    }
    carrier.onFrame([.watch, .watching, .terminated, .unwatch]) { [weak self] peer, frame in
      self?.receive(watch: frame, from: peer)
    }
    carrier.onLinkClosed { [weak self] peer, reason in
      self?.closeSession(peer.link, .unreachable(reason))
      self?.watches.linkClosed(peer)
    }
  }

  /// Refuses new calls as `unavailable`, cancels those that run and fails those that wait.
  package func shutDown() {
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
    guard let found = actors.recipient(id.name, life: id.life)?.actor else {
      // One ended actor must not fail the whole value that mentions it. Other nodes get a reference whose calls fail, too.
      if id.wasReceived { return nil }
      throw MeshError(.unknownActor, "no actor '\(id.name)' lives on this node (\(node))").ofOwnCall
    }
    if let actor = found as? Act { return actor }
    if actorType is any _DistributedActorStub.Type { return nil }
    throw MeshError(.unknownActor, "'\(id.name)' on this node (\(node)) is not a \(Act.self)").ofOwnCall
  }

  public func assignID<Act: DistributedActor>(_ actorType: Act.Type) -> MeshActorID where Act.ID == MeshActorID {
    if let reserved = ReservedName.current?.take(for: actorType, on: node) { return reserved }
    let wellKnown = actors.servedType(actorType).name
    if let life = actors.reserve(wellKnown) { return MeshActorID(node: node, name: wellKnown, life: life) }
    let life = actors.unusedLife()
    return MeshActorID(node: node, name: "\(wellKnown)#\(life)", life: life)
  }

  /// Creates an actor that other nodes find by an instance name: `makeActor(named: "lobby") { Room(actorSystem: $0) }`.
  ///
  /// - Throws: `conflict` while an actor of this type and name lives on this node.
  public nonisolated(nonsending) func makeActor<Act: DistributedActor>(
    named instance: String, _ make: nonisolated(nonsending) (SocketActorSystem) async throws -> Act
  ) async throws -> Act where Act.ActorSystem == SocketActorSystem {
    let name = try ActorNames.name(of: Act.self, instance: instance)
    guard let life = actors.reserve(name) else { throw MeshError(.conflict, "the actor \(name)@\(node) exists already") }
    let reserved = ReservedName(MeshActorID(node: node, name: name, life: life), for: Act.self)
    defer { if let unused = reserved.take(for: Act.self, on: node) { resignID(unused) } }
    return try await ReservedName.$current.withValue(reserved) { try await make(self) }
  }

  public func actorReady<Act: DistributedActor>(_ actor: Act) where Act.ID == MeshActorID {
    actors.insert(actor, on: linkExecutor)
  }

  public func resignID(_ id: MeshActorID) {
    guard let life = id.life else { return }
    actors.remove(id)
    watches.forget(.actor(id))
    watches.ended(life: life)
  }

  /// Throws unless the actor exists. It calls an empty function name, which a node rejects only after finding the actor.
  func reach(_ id: MeshActorID) async throws {
    do {
      _ = try await perform(id, "", makeInvocationEncoder())
    } catch {
      guard error.code == .unknownTarget else { throw error.ofOwnCall }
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
    try self.watch(actor, for: .closure(watch.number), told: told)
    return watch
  }

  /// Cancels a watch. Its callback is not called, unless the notification is already in flight.
  public func unwatch(_ watch: ActorWatch) { unwatch(watch.actor, for: .closure(watch.number)) }

  func watch(_ actor: MeshActorID, for watcher: Watcher, told: @escaping WatchTable.Told) throws(MeshError) {
    do { try watches.watch(actor, for: watcher, told: told) } catch { throw error.ofOwnCall }
  }

  func unwatch(_ actor: MeshActorID, for watcher: Watcher) { watches.unwatch(actor, for: watcher) }

  /// Sets the nodes that are dead or have left. Watchers of their actors are notified, and pending calls to them fail now instead
  /// of when the link times out.
  package func update(gone: Set<NodeName>) {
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
    let body = try await call(target, of: Act.self, on: actor.id, invocation)
    let tape: ValueTape
    do {
      guard body.first == ReplyStatus.value.rawValue else { throw ValueError.mismatch(expected: "a result") }
      tape = try ValueTape(body, from: 1, count: 1)
      tape.system = self
      return try tape.decodeChecked(Success.self, at: 0)
    } catch {
      throw MeshError(.badArguments, "the result of \(actor.id) is not a \(Success.self): \(ValueError.text(error))").ofOwnCall
    }
  }

  public func remoteCallVoid<Act: DistributedActor, Failure: Error>(
    on actor: Act, target: RemoteCallTarget, invocation: inout MeshInvocationEncoder, throwing: Failure.Type
  ) async throws where Act.ID == MeshActorID {
    let body = try await call(target, of: Act.self, on: actor.id, invocation)
    guard body == [ReplyStatus.void.rawValue] else {
      throw MeshError(.badArguments, "\(actor.id) answered with a result where none belongs").ofOwnCall
    }
  }

  /// Returns the body of the reply, or throws the error in it.
  private func call(
    _ target: RemoteCallTarget, of type: any Any.Type, on id: MeshActorID, _ invocation: MeshInvocationEncoder
  ) async throws -> [UInt8] {
    let body: [UInt8]
    do {
      body = try await perform(id, names.onWire(target, of: type, invocation), invocation)
    } catch {
      throw error.ofOwnCall
    }
    guard body.first == ReplyStatus.typedError.rawValue else { return body }
    throw TypedErrorReply.error(in: body, of: type, in: self)
      ?? MeshError(.badArguments, "\(id) has thrown an error that this program lacks or does not list").ofOwnCall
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
    let route = CallRoute(actor: id.name, target: target, life: id.life)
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
    let link: LinkID? = node == self.node ? Loopback.calling : carrier.link(to: node)
    guard let link else { return .failure(.unreachable("no address is known")) }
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
      let new = CallSession(peer: peer, carrier: Loopback.carries(peer.link) ? loopback : carrier, counters: counters)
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
      let refusal = MeshError(.unavailable, "\(node) is shutting down").replyBody
      if frame.kind == .request {
        _ = carrier.send(Frame(kind: .reply, lane: .calls, id: frame.id, body: refusal), on: peer.link)
      }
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
      session.refuse(frame.id, error)
    }
  }

  /// Checks everything that can be checked without decoding arguments, then puts the call into its actor's mailbox.
  private func serve(_ frame: Frame, from peer: LinkPeer, on session: CallSession) throws(MeshError) {
    let head: CallHead
    do {
      head = try CallHead(parsing: frame.body)
    } catch {
      throw MeshError(.badArguments, "the head of the call cannot be read: \(error)")
    }
    guard let route = session.route(head.route) else {
      throw MeshError(.unknownTarget, "route \(head.route) was not announced on this link")
    }
    // A gate decides by the entry in a table, so it would never see a call of an actor without one.
    guard let recipient = actors.recipient(route.actor, life: route.life), recipient.type.hasTable || gate == nil else {
      let fate = route.life == nil ? "no actor '\(route.actor)' lives on \(node)" : "the actor \(route.actor)@\(node) has ended"
      throw MeshError(.unknownActor, fate)
    }
    let function = try recipient.type.function(route.target)
    let arrived = ContinuousClock.now
    do {
      let body = frame.body
      let mailbox = try recipient.mailbox(for: admission(of: head, to: function, from: peer), of: peer.node, bytes: body.count)
      let deadline = arrived.advanced(by: min(.milliseconds(head.remainingMilliseconds), CallLimits.timeoutMax))
      let context = RemoteCall.Context(peer: peer, deadline: deadline)
      let call = InboundCall(caller: peer.node, id: frame.id, order: function.order, bytes: body.count, in: mailbox) { call in
        let reply = await self.run(call, function, on: recipient, body: body, head: head, context)
        let result = CallResult(reply: reply)
        let duration = arrived.duration(to: .now)
        function.tally.add(result, after: duration)
        session.finish(call.id, body: reply)
        guard let trace = head.trace, let report = self.traced.withLock({ $0 }) else { return }
        report(
          TracedCall(actor: route.actor, caller: call.caller, trace: trace, duration: duration, failed: result != .success))
      }
      try enqueue(call, in: mailbox, of: route.actor, on: session)
    } catch {
      function.tally.add(.failure(error.code), after: .zero)
      throw error
    }
  }

  private func admission(of head: CallHead, to function: ServedFunction, from peer: LinkPeer) -> CallAdmission {
    guard case .listed(let target) = function.kind else { return .inSharedMailbox }
    let admission: CallAdmission = gate?(target, peer) ?? .inSharedMailbox
    if case .refused = admission { return admission }
    guard !head.hasGenerics else { return .refused(MeshError(.invalid, "\(target.name) takes no generic arguments")) }
    guard head.arguments == target.arguments.count else {
      let text = "\(target.name) takes \(target.arguments.count) arguments; the call has \(head.arguments)"
      return .refused(MeshError(.badArguments, text))
    }
    return admission
  }

  private func enqueue(_ call: InboundCall, in mailbox: Mailbox, of actor: String, on session: CallSession) throws(MeshError) {
    guard session.accept(call) else { throw MeshError(.invalid, "call \(call.id) is already being served on this link") }
    guard mailbox.push(call) else {
      session.abandon(call.id)
      throw MeshError(.overloaded, "the mailbox of '\(actor)' on \(node) is full")
    }
  }

  private func run(
    _ call: InboundCall, _ function: ServedFunction, on recipient: Recipient, body: [UInt8], head: CallHead,
    _ context: RemoteCall.Context
  ) async -> [UInt8] {
    guard !call.isCancelled else { return MeshError(.cancelled, "the caller cancelled the call before it ran").replyBody }
    guard ContinuousClock.now < context.deadline else {
      return MeshError(.timeout, "the deadline passed while the call waited; it did not run").replyBody
    }
    return await RemoteCall.$inbound.withValue(context) {
      guard let trace = head.trace else { return await recipient.execute(function, body: body, head: head, in: self) }
      return await RemoteCall.$trace.withValue(trace) { await recipient.execute(function, body: body, head: head, in: self) }
    }
  }

  // MARK: Numbers

  /// Sets a callback for each traced call served here, so that a trace can be followed from node to node.
  package func onTracedCall(_ report: @escaping @Sendable (TracedCall) -> Void) {
    let former = traced.withLock { Swift.exchange(&$0, with: report) }
    withExtendedLifetime(former) {}
  }

  /// The well-known names of the types of actor that have lived here, sorted.
  package var actorNames: [String] { actors.types.map(\.name).sorted() }

  /// The remote calls that actors of this node have answered, by type, function and result. Direct calls within the node are not
  /// among them.
  public var servedCalls: [ServedCalls] {
    actors.types.flatMap(\.servedCalls).sorted { ($0.actor, $0.function, $0.result) < ($1.actor, $1.function, $1.result) }
  }

  /// The counters of the system since it was made.
  package var statistics: CallStatistics {
    CallStatistics(
      callsSent: counters.callsSent.load(ordering: .relaxed),
      callsServed: counters.callsServed.load(ordering: .relaxed),
      callsRefused: counters.callsRefused.load(ordering: .relaxed),
      unexpectedReplies: counters.unexpectedReplies.load(ordering: .relaxed),
      lostReplies: counters.lostReplies.load(ordering: .relaxed),
      watchesMade: watches.counts.made, watchesServed: watches.counts.served)
  }
}

package struct CallStatistics: Hashable, Sendable, Codable {
  package var callsSent: UInt64
  package var callsServed: UInt64
  /// Calls answered with an error before they reached an actor.
  package var callsRefused: UInt64
  /// Replies that no call waited for: late, unknown or twice.
  package var unexpectedReplies: UInt64
  /// The number of replies dropped because the send queue to the caller was full.
  package var lostReplies: UInt64
  /// The current watches: those made by this node, and those that peers have on its actors.
  package var watchesMade: Int
  package var watchesServed: Int
}
