import HTTPCodec
import Primitives
import SnapshotModel
import Traffic

/// Sends the request to the upstream: the head, then the body as it comes from the client.
extension Exchange {
  /// Starts the built-in filters that the route selects. False when they have refused the part of the body that is there.
  @inline(__always) func selectBuiltinFilters() -> Bool {
    guard routing.builtins == nil, !head.wantsUpgrade,
      let chain = BuiltinFilterChain.select(for: &head, on: SelectedRoute(of: self))
    else { return true }
    return start(chain)
  }

  private func start(_ builtins: BuiltinFilterChain) -> Bool {
    routing.builtins = builtins
    if grpc == nil, callsGRPC { grpc = GRPCCall() }
    // The body has been read meanwhile where an admission step has paused the request.
    guard body.hasEnded || !body.replay.isEmpty else { return true }
    let decoded = builtins.decode(body.replay, isLast: body.hasEnded)
    if let failure = builtins.failure {
      requestBodyFailed(ProxyReply(failure))
      return false
    }
    body.replay = []
    grpc?.requestMessages = GRPCMessageCounter()
    decoded.withUnsafeBufferPointer { forwardBody($0) }
    return true
  }

  /// Hands head and known body bytes to the upstream.
  func send(on upstream: any Upstream) {
    phase = .sending
    attempt.isReady = true
    info.upstreamAddress = upstream.addressText
    if peers.inbound == nil, !manager.defaults.headers.leavesOutAttemptCount, !routing.omitted.contains(.attemptCount) {
      head.headers.set(Names.attemptCount, number: UInt64(max(1, retries.attempts)))
    }
    if timers.timeLimit != nil || perTryTimeout != nil { announceTimeLimit() }
    if attempt.isMesh {
      if let sourceLocal = peers.sourceLocal, let line = state.sourceLines[sourceLocal] { head.headers.set(line) }
      if state.hasSharedServices, let cluster = routing.cluster, let line = state.serviceLine(of: cluster) {
        head.headers.set(line)
      }
    } else if retries.attempts > 1 {
      head.headers.remove(Names.betweenNodes)
    }
    if let trace, inboundAdmission == nil { tracing.tell(of: trace, isMesh: attempt.isMesh) }
    if headerCase.isKept { headerCase.spellRequest() }
    managed?.prepareRequest()
    info.notes?.sends(on: upstream, at: now, isWhole: body.hasEnded)
    upstream.begin(&head, for: self)
    if !body.replay.isEmpty { body.replay.withUnsafeBufferPointer { upstream.write($0) } }
    if body.hasEnded {
      upstream.end(trailers: requestTrailers)
    } else {
      if !body.isReplayable { body.replay = [] }
      pumpRequestBody()
    }
    upstream.flush()
  }

  /// Moves request body bytes as far as the upstream, or the replay buffer, has room.
  func pumpRequestBody() {
    if let tunnel { return tunnel.moved() }
    guard !isPumping else {
      mustPumpAgain = true
      return
    }
    isPumping = true
    repeat {
      mustPumpAgain = false
      pumpUntilFull()
    } while mustPumpAgain
    isPumping = false
    if let check = pipeline?.pending { sendWithBody(check) }
    managed?.buffer.bodyMoved()
  }

  private func pumpUntilFull() {
    // Bytes after an upgrade request belong to the new protocol, once that is agreed.
    guard phase != .idle, !body.hasEnded, !head.wantsUpgrade || phase == .tunnel, let client else {
      return
    }
    do throws(MessageError) {
      while canTakeBody {
        if bodyFilters?.takesRequestBody == false { return }
        switch try client.nextBodyEvent() {
        case .data:
          if managed?.buffer.isOverLimit == true { return requestBodyFailed(RequestBuffer.refusal) }
          if let failure = routing.builtins?.failure { throw failure }
        case .needMore:
          attempt.upstream?.flush()
          return
        case .end:
          if let builtins = routing.builtins {
            let last = builtins.decode([], isLast: true)
            if let failure = builtins.failure { throw failure }
            last.withUnsafeBufferPointer { takeBody($0) }
          }
          if let bodyFilters { return bodyFilters.requestEnded(trailers: client.requestTrailers) }
          endRequest()
          if routing.plan.mirrors != 0, body.isReplayable { sendMirrors(body.replay) }
          attempt.upstream?.flush()
          return
        }
      }
    } catch {
      requestBodyFailed(ProxyReply(error))
      return
    }
    guard attempt.isReady, let upstream = attempt.upstream else { return }
    upstream.waitForRoom()
    upstream.flush()
  }

  func endRequest() {
    body.hasEnded = true
    info.requestEnded = now
    awaitAnswer()
    guard attempt.isReady else { return }
    info.notes?.sendEnded = now
    let trailers = requestTrailers
    lend(&attempt.upstream) { $0?.end(trailers: trailers) }
  }

  private var requestTrailers: HeaderBlock? {
    if let filters { filters.requestTrailers } else { lend(&client) { $0?.requestTrailers } }
  }

  /// Copies go out once the whole request is known and admitted; one too long to keep is not mirrored.
  func sendMirrors(_ body: [UInt8]) {
    routing.areMirrorsDue = pipeline?.isPausedBeforeUpstream == true
    guard !routing.areMirrorsDue, let mirrors = route?.mirrors else { return }
    for index in mirrors.indices.prefix(TrafficLimits.mirrorsMax) where routing.plan.mirrors & (1 << UInt32(index)) != 0 {
      guard let cluster = mirrors[index].cluster else { continue }
      Mirror.send(self, body, to: cluster)
    }
  }

  private var canTakeBody: Bool {
    if attempt.isReady, let pending = lend(&attempt.upstream, to: { $0?.pendingOutput }) {
      return pending < ProxyLimits.outputHighWater
    }
    if managed?.buffer.isHolding == true { return holdBody() }
    return body.replay.count < ProxyLimits.retryBodyBytes
      || body.replay.count < pipeline?.pending?.bodyBytesWanted ?? 0 && holdBody()
  }

  /// Takes room for the body that waits here, and for its next byte. False when the node has none.
  func holdBody() -> Bool {
    if body.replay.count < ProxyLimits.longBodyBytes { return true }
    if body.place?.budget !== worker.overload.heldBodies { body.place = BodyPlace(in: worker.overload.heldBodies) }
    return body.place?.grow(to: body.replay.count + (body.hasEnded ? 0 : 1)) == true
  }

  /// Body bytes from the client.
  func requestBody(_ bytes: UnsafeBufferPointer<UInt8>) {
    if let tunnel { return tunnel.received(bytes) }
    info.requestBodyBytes += UInt64(bytes.count)
    body.movedAt = now
    client?.touch()
    // The upstream must not get a body that looks whole.
    if managed?.buffer.isOverLimit == true { return }
    if let builtins = routing.builtins { return builtins.decode(bytes).withUnsafeBufferPointer { takeBody($0) } }
    takeBody(bytes)
  }

  private func takeBody(_ bytes: UnsafeBufferPointer<UInt8>) {
    if let bodyFilters { bodyFilters.requestBody(bytes) } else { forwardBody(bytes) }
  }

  func forwardBody(_ bytes: UnsafeBufferPointer<UInt8>) {
    guard !bytes.isEmpty else { return }
    grpc?.requestMessages.pass(bytes)
    if attempt.isReady, body.isReplayable, body.replay.count + bytes.count > ProxyLimits.retryBodyBytes,
      !hasPlace(forBodyOf: body.replay.count + bytes.count)
    {
      body.isReplayable = false
      body.place = nil
      body.replay = []
    }
    if body.isReplayable { body.replay.append(contentsOf: bytes) }
    if attempt.isReady, let upstream = attempt.upstream { upstream.write(bytes) }
  }

  /// Whether a long body may be kept: it costs its memory only where it may be needed.
  private func hasPlace(forBodyOf count: Int) -> Bool {
    guard count <= manager.patches.bufferBytes ?? ProxyLimits.longBodyBytes else { return false }
    if body.place?.bytes ?? 0 >= count { return true }
    guard routing.plan.mirrors != 0 || retryPolicy.map({ $0.attempts > 0 }) ?? false else { return false }
    return keepBody(of: count)
  }

  /// Takes room for a body that the request can do without. False when there is none, or memory is short.
  func keepBody(of count: Int) -> Bool {
    guard worker.overload.level == .normal else { return false }
    if body.place == nil { body.place = BodyPlace(in: worker.overload.keptBodies) }
    return body.place?.grow(to: count) == true
  }

  /// A malformed body ends the request as an error, never as a shorter body (RFC 9112).
  private func requestBodyFailed(_ answer: ProxyReply) {
    dropUpstream()
    if makeWayForReply() { return reply(answer) }
    info.flags.insert(.downstreamProtocolError)
    cutResponse()
  }
}
