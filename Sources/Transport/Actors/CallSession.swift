import Primitives
import Synchronization

/// The calls in both directions on one link, with the call and route numbers that are local to that link.
final class CallSession: Sendable {
  /// Once all route numbers are taken, this one is redefined before each request, so a link can reach any number of actors.
  static let spareRoute = UInt32(CallLimits.routesMax)

  let peer: LinkPeer
  private let spareRouteLock = Mutex(())
  private let carrier: any FrameCarrier
  private let counters: CallCounters
  private let state = Mutex(State())

  private struct State {
    var nextCall: UInt64 = 1
    var pending: [UInt64: CheckedContinuation<Result<[UInt8], CallFailure>, Never>] = [:]
    var routesOut: [CallRoute: UInt32] = [:]
    var routesIn: [UInt32: CallRoute] = [:]
    var running: [UInt64: InboundCall] = [:]
    var closed: CallFailure?
  }

  init(peer: LinkPeer, carrier: any FrameCarrier, counters: CallCounters) {
    self.peer = peer
    self.carrier = carrier
    self.counters = counters
  }

  // MARK: Calls made here

  /// Reserves the number of a call, so that it can be cancelled from the moment it is sent.
  func reserve() -> UInt64 {
    state.withLock { state in
      defer { state.nextCall &+= 1 }
      return state.nextCall
    }
  }

  /// Sends a request; the continuation is resumed exactly once, whatever becomes of it.
  func start(
    _ call: UInt64, route: CallRoute, invocation: MeshInvocationEncoder, deadline: ContinuousClock.Instant,
    _ continuation: CheckedContinuation<Result<[UInt8], CallFailure>, Never>
  ) {
    let prepared = state.withLock { state -> Result<UInt32, CallFailure> in
      if let failure = state.closed { return .failure(failure) }
      guard state.pending.count < CallLimits.pendingMax else {
        return .failure(.error(.overloaded, "\(CallLimits.pendingMax) calls to \(peer.node) are waiting for replies"))
      }
      guard let number = Self.number(of: route, &state, send: { carrier.send($0, on: peer.link) }) else {
        return .failure(.error(.overloaded, "the queue to \(peer.node) is full"))
      }
      // Register before sending, since the reply may arrive before this function returns.
      state.pending[call] = continuation
      return .success(number)
    }
    let number: UInt32
    switch prepared {
    case .success(let known): number = known
    case .failure(let failure): return continuation.resume(returning: .failure(failure))
    }
    invocation.writer.edit {
      CallHead.fill(
        &$0, remainingMilliseconds: Self.milliseconds(until: deadline), route: number, arguments: invocation.arguments)
    }
    let request = Frame(kind: .request, lane: .calls, id: call, body: invocation.writer.bytes)
    let result = number == Self.spareRoute ? send(request, declaring: route) : carrier.send(request, on: peer.link)
    guard let failure = CallFailure(sending: result, to: peer.node) else { return }
    // Fail the call, unless the closing of the link has already done so.
    _ = settle(call, .failure(failure))
  }

  private func send(_ request: Frame, declaring route: CallRoute) -> SendResult {
    spareRouteLock.withLock { _ in
      let result = carrier.send(Frame(kind: .route, lane: .calls, id: UInt64(Self.spareRoute), body: route.body), on: peer.link)
      return result == .queued ? carrier.send(request, on: peer.link) : result
    }
  }

  /// The route's number on this link, announced before its first use.
  private static func number(of route: CallRoute, _ state: inout State, send: (Frame) -> SendResult) -> UInt32? {
    if let known = state.routesOut[route] { return known }
    guard state.routesOut.count < CallLimits.routesMax else { return spareRoute }
    let number = UInt32(state.routesOut.count)
    // A refused announcement is not remembered; a closed link is noticed by the request that follows.
    switch send(Frame(kind: .route, lane: .calls, id: UInt64(number), body: route.body)) {
    case .queueFull, .tooLong: return nil
    case .queued, .unknownNode, .closed: break
    }
    state.routesOut[route] = number
    return number
  }

  private static func milliseconds(until deadline: ContinuousClock.Instant) -> UInt32 {
    UInt32(clamping: max(1, Int64((deadline - .now).inMilliseconds)))
  }

  func isPending(_ call: UInt64) -> Bool { state.withLock { $0.pending[call] != nil } }

  /// The reply to a call; one that no call waits for is counted and ignored.
  func reply(_ call: UInt64, body: [UInt8]) {
    guard settle(call, .success(body)) else {
      counters.unexpectedReplies.add(1, ordering: .relaxed)
      return
    }
  }

  func expire(_ call: UInt64) {
    let failure = CallFailure.error(.timeout, "\(peer.node) did not answer before the deadline; the call may have run")
    if settle(call, .failure(failure)) { sendCancel(call) }
  }

  func cancel(_ call: UInt64) {
    if settle(call, .failure(.error(.cancelled, "the caller's task was cancelled"))) { sendCancel(call) }
  }

  private func sendCancel(_ call: UInt64) {
    _ = carrier.send(Frame(kind: .cancel, lane: .calls, id: call), on: peer.link)
  }

  private func settle(_ call: UInt64, _ result: Result<[UInt8], CallFailure>) -> Bool {
    guard let continuation = state.withLock({ $0.pending.removeValue(forKey: call) }) else { return false }
    continuation.resume(returning: result)
    return true
  }

  // MARK: Calls served here

  /// Learns what a route number stands for, unless the peer breaks the rules of routes.
  func learn(_ number: UInt64, _ route: CallRoute) {
    guard let number = UInt32(exactly: number), number <= Self.spareRoute else { return }
    state.withLock { if $0.routesIn[number] == nil || number == Self.spareRoute { $0.routesIn[number] = route } }
  }

  func route(_ number: UInt32) -> CallRoute? { state.withLock { $0.routesIn[number] } }

  /// Registers an inbound call. Returns false if the link has closed or the call number is in use.
  func accept(_ call: InboundCall) -> Bool {
    state.withLock { state in
      guard state.closed == nil, state.running[call.id] == nil else { return false }
      state.running[call.id] = call
      return true
    }
  }

  /// Unregisters an inbound call that was rejected after `accept`.
  func abandon(_ call: UInt64) { state.withLock { $0.running[call] = nil } }

  /// Answers a call that was never accepted.
  func refuse(_ call: UInt64, _ error: MeshError) {
    _ = carrier.send(Frame(kind: .reply, lane: .calls, id: call, body: error.replyBody), on: peer.link)
  }

  func cancelInbound(_ call: UInt64) { state.withLock { $0.running[call] }?.cancel() }

  /// Sends the one reply of a call.
  func finish(_ call: UInt64, body: [UInt8]) {
    state.withLock { $0.running[call] = nil }
    let error: MeshError
    switch carrier.send(Frame(kind: .reply, lane: .calls, id: call, body: body), on: peer.link) {
    case .queued, .closed, .unknownNode: return
    case .tooLong:
      error = MeshError(.tooLarge, "the result has \(body.count) bytes; a reply has at most \(CallLimits.bodyBytesMax)")
    case .queueFull:
      error = MeshError(
        .overloaded, "the call has run, but too many results are waiting to be sent to \(peer.node)", retryable: false)
    }
    if carrier.send(Frame(kind: .reply, lane: .calls, id: call, body: error.replyBody), on: peer.link) == .queued { return }
    counters.lostReplies.add(1, ordering: .relaxed)
  }

  // MARK: The end

  /// Whether the session can be dropped safely: it has no calls, and no route that the peer relies on.
  var isIdle: Bool { state.withLock { $0.pending.isEmpty && $0.running.isEmpty && $0.routesIn.isEmpty } }

  /// Fails all pending calls because the cluster considers the peer gone, although the link may still be open.
  func giveUp(_ reason: String) {
    let waiting = state.withLock { state in
      defer { state.pending = [:] }
      return state.pending
    }
    for continuation in waiting.values { continuation.resume(returning: .failure(.unreachable(reason))) }
  }

  /// Fails every call that waits and cancels every call that runs, once.
  func close(_ failure: CallFailure) {
    let (waiting, running) = state.withLock { state in
      let ended = (state.pending, state.running)
      state.closed = state.closed ?? failure
      state.pending = [:]
      state.running = [:]
      return ended
    }
    for continuation in waiting.values { continuation.resume(returning: .failure(failure)) }
    for call in running.values { call.cancel() }
  }
}

/// Why a call has no reply.
enum CallFailure: Error {
  /// The call was never sent: its link had ended, or another had taken over.
  case linkEnded
  /// The peer cannot be reached, or answers no more, for this reason.
  case unreachable(String)
  case other(MeshError)

  static func error(_ code: MeshError.Code, _ message: String) -> CallFailure { .other(MeshError(code, message)) }

  /// The failure for a request that the link did not accept; nil if it was queued.
  init?(sending result: SendResult, to node: NodeName) {
    switch result {
    case .queued: return nil
    case .queueFull: self = .error(.overloaded, "the queue to \(node) is full")
    case .tooLong: self = .error(.tooLarge, "the arguments have more than \(CallLimits.bodyBytesMax) bytes")
    case .unknownNode: self = .unreachable("no address is known")
    case .closed: self = .linkEnded
    }
  }
}

extension MeshError {
  /// The error for a failed call to `node`.
  init(_ failure: CallFailure, of node: NodeName) {
    switch failure {
    case .linkEnded: self = .unreachable(node, "the link has ended")
    case .unreachable(let reason): self = .unreachable(node, reason)
    case .other(let error): self = error
    }
  }

  static func unreachable(_ node: NodeName, _ reason: String) -> MeshError {
    MeshError(.nodeUnreachable, "\(node): \(reason)")
  }
}

/// The counters of a system's calls.
final class CallCounters: Sendable {
  let callsSent = Atomic<UInt64>(0)
  let callsServed = Atomic<UInt64>(0)
  let callsRefused = Atomic<UInt64>(0)
  let unexpectedReplies = Atomic<UInt64>(0)
  let lostReplies = Atomic<UInt64>(0)
}
