import HTTP2
import HTTPCodec
import Networking
import Primitives
import SnapshotModel
import Telemetry
import Traffic

// The upstream's answer, or another try.
extension Exchange: UpstreamObserver {
  func upstreamConnected(_ upstream: any Upstream) {
    guard phase == .connecting, attempt.upstream === upstream else { return }
    send(on: upstream)
  }

  func upstreamInterim(_ interim: inout ResponseHead) {
    guard phase == .sending else { return }
    let told = headerCase.isKept ? headerCase.spellings(of: interim.headers) : nil
    interim.headers.removeHopByHop()
    interim.headers.remove(Names.neverToClients)
    if headerCase.isKept { headerCase.spell(&interim.headers, as: told) }
    client?.interim(interim)
  }

  func upstreamCanTakeMore() { pumpRequestBody() }

  func flushClient() { client?.flush() }

  var toleratesLegacyResponses: Bool { attempt.isLegacyHTTP }

  // MARK: The response head

  func upstreamResponded(_ response: inout ResponseHead) {
    guard phase == .sending else { return }
    info.serviceMilliseconds = milliseconds(now - attempt.began)
    if response.status == 101 { return switchProtocols(&response) }
    let isNotProcessed = attempt.isMesh && response.headers.contains(.notProcessed)
    if isNotProcessed || response.status >= 400 || routing.overrides != nil || response.headers.contains(.grpcStatus) {
      info.cause = attempt.isMesh ? CauseField.read(response.headers) : nil
      if tryAgain(after: isNotProcessed ? .notProcessed : .response(attemptResponse(response)), isSent: !isNotProcessed) {
        return
      }
      managed?.gatewayResponse?.isAnsweredByMesh = isNotProcessed
    }
    passOn(&response)
  }

  private func attemptResponse(_ head: borrowing ResponseHead) -> AttemptResponse {
    let grpc = head.headers.value(.grpcStatus).flatMap { parseDecimal(head.headers.copy($0), max: 255) }
    var response = AttemptResponse(
      status: UInt16(clamping: head.status), grpcStatus: grpc.map { UInt8(clamping: $0) },
      isOverloaded: head.headers.contains(.overloaded), isRateLimited: head.headers.contains(.ratelimited))
    if let overrides = routing.overrides {
      response.hasRetriableHeader = overrides.headerNames.contains { head.headers.value($0) != nil }
    }
    return response
  }

  /// Writes the upstream's head to the client, with what the mesh adds.
  private func passOn(_ response: inout ResponseHead) {
    guard client != nil, attempt.upstream != nil else { return }
    phase = .responding
    cancelTimers(keepingTotal: true)
    judge(response)
    info.status = UInt16(clamping: response.status)
    if attempt.endpoint?.side != nil { attempt.uncountedStatus = info.status }
    info.responseMoved = now
    if case .length = response.framing { info.hasLength = true }
    info.details = "via_upstream"
    info.upstreamLocalAddress = !worker.state.isLogging ? "" : attempt.upstream?.localAddressText ?? ""
    editResponse(&response)
    if peers.inbound != nil, head.wantsUpgrade, (200..<300).contains(response.status), let name = ResponseFields.notSwitched {
      response.headers.add(name, Names.yes)
    }
    info.closesAfter = mustCloseAfter
    info.notes?.answers(with: response.headers, at: now, isUpstreams: true)
    if let managed, managed.gatewayResponse?.redirects(response, isLocal: false) == true { return }
    if let filters { return filters.respond(response) }
    send(&response, closing: info.closesAfter)
  }

  /// Tells the balancer how the endpoint did. A gRPC answer says so in its trailers.
  private func judge(_ response: borrowing ResponseHead) {
    guard isGRPC, response.status == 200 else { return settleAttempt(status: response.status) }
    if let status = GRPCStatus.read(response.headers) {
      settleAttempt(status: GRPCStatus.http(status))
    } else {
      grpc?.isJudgedLater = true
    }
  }

  private func editResponse(_ response: inout ResponseHead) {
    let told = headerCase.isKept ? headerCase.spellings(of: response.headers) : nil
    let reasonPhrase = attempt.isLegacyHTTP ? headerCase.reasonPhrase(of: response) : nil
    response.headers.removeHopByHop(keepingUpgrade: false)
    response.headers.remove(Names.neverToClients)
    if let reasonPhrase { headerCase.keep(reasonPhrase, in: &response) } else { nameServer(&response.headers) }
    if let serviceMilliseconds = info.serviceMilliseconds, !manager.defaults.headers.leavesOutDebug {
      response.headers.set(Names.serviceTime, number: serviceMilliseconds)
    }
    if let stickyField = routing.stickyField { session.addSticky(stickyField, to: &response.headers) }
    worker.addDate(to: &response.headers)
    if response.status >= 400 { tellRequestID(&response.headers) }
    applyResponseChanges(&response.headers)
    if headerCase.isKept { headerCase.spell(&response.headers, as: told) }
    grpc?.status = GRPCStatus.read(response.headers)
  }

  /// Whether a connection of one request at a time ends with this one. A client that waits for `100 Continue` and gets a
  /// final answer may or may not send its body, and one that was refused another protocol may speak it already: nobody can
  /// know.
  var mustCloseAfter: Bool {
    guard !caller.isHTTP2 else { return false }
    return !head.keepsAlive || head.wantsUpgrade || caller.port.isDraining || worker.isDraining
      || worker.overload.level > .normal
      || head.expectsContinue && !body.hasEnded && info.requestBodyBytes == 0
  }

  // MARK: The response body

  func upstreamBody(_ bytes: UnsafeBufferPointer<UInt8>) {
    if let filters, phase == .responding { filters.responseBody(bytes) } else { passOn(body: bytes) }
  }

  func passOn(body bytes: UnsafeBufferPointer<UInt8>) {
    guard phase == .responding || phase == .tunnel, client != nil else { return }
    info.responseBodyBytes += UInt64(bytes.count)
    grpc?.responseMessages.pass(bytes)
    send(body: bytes)
    lend(&client) { $0?.touch() }
    info.responseMoved = now
    if lend(&client, to: { $0?.pendingOutput }) ?? 0 >= ProxyLimits.outputHighWater {
      info.responseMoved = .distantFuture
      info.hasWaitedOnPurpose = true
      attempt.upstream?.pause()
    }
  }

  func clientCanTakeMore() {
    if let tunnel { tunnel.moved() } else if filters?.takesResponseBody != false { attempt.upstream?.resume() }
  }

  func upstreamEnded(trailers: HeaderBlock?) {
    if let filters, phase == .responding { filters.responseEnded(trailers: trailers) } else { endResponse(trailers: trailers) }
  }

  func endResponse(trailers: HeaderBlock?) {
    guard phase == .responding || phase == .tunnel, let client else { return }
    if let trailers, grpc?.status == nil { grpc?.status = GRPCStatus.read(trailers) }
    if grpc?.isJudgedLater == true { settleAttempt(status: grpc?.status.map(GRPCStatus.http) ?? 200) }
    info.notes?.ends(with: trailers, at: now)
    sendEnd(trailers: trailers, to: client)
    attempt.upstream = nil
    // The head's promise holds: a client told to keep the connection may have sent its next request already.
    let keepAlive = !info.closesAfter && phase == .responding
    finish()
    client.exchangeEnded(keepAlive: keepAlive)
  }

  // MARK: Upgrades

  /// A body without an end of its own follows, in both directions.
  private func switchProtocols(_ response: inout ResponseHead) {
    guard head.wantsUpgrade, head.headers.asksForUpgrade(of: response.headers), let client else {
      dropUpstream()
      return attemptFailed(UpstreamFailure(.malformed(MessageError(.malformedStatusLine, status: 502))))
    }
    cancelTimers(keepingTotal: false)
    countForRelease(status: 101)
    phase = .tunnel
    info.status = 101
    info.details = "via_upstream"
    let told = headerCase.isKept ? headerCase.spellings(of: response.headers) : nil
    response.headers.removeHopByHop(keepingUpgrade: true)
    response.headers.remove(Names.neverToClients)
    if let stickyField = routing.stickyField { session.addSticky(stickyField, to: &response.headers) }
    applyResponseChanges(&response.headers)
    response.headers.add(Names.connection, Names.upgradeValue)
    if !caller.isHTTP2 { WebSocket.completeResponse(&response, to: head) }
    if headerCase.isKept { headerCase.spell(&response.headers, as: told) }
    info.notes?.answers(with: response.headers, at: now, isUpstreams: true)
    info.responseHeadBytes = UInt64(client.respond(response, closing: false))
    body.isReplayable = false
    client.beginTunnel()
    client.touch()
    pumpRequestBody()
  }

  // MARK: Failures and other tries

  func upstreamFailed(_ failure: UpstreamFailure) {
    attempt.upstream = nil
    attempt.isReady = false
    if failure.isSilent, attempt.isCounted, let ticket = attempt.ticket {
      routing.clusterState?.balancer.report(.connectFailed, ticket, now: now)
    }
    switch phase {
    case .connecting:
      worker.counters.upstreamConnectFailures += 1
      attemptFailed(failure)
    case .sending: attemptFailed(failure)
    case .responding:
      note(failure)
      if failure.isNodeLost { info.cause = .nodeLost }
      if makeWayForReply() { return reply(localReply(for: failure)) }
      if managed?.gatewayResponse?.isReplaced == true { return endResponse(trailers: nil) }
      if grpc?.isJudgedLater == true { settleAttempt(status: 0) }
      cutResponse(for: failure)
    case .tunnel:
      note(failure)
      cutResponse(with: failure.cause?.codeForClient ?? .internalError)
    case .idle, .deciding: break
    }
  }

  /// The current try came to nothing before a response.
  func attemptFailed(_ failure: UpstreamFailure) {
    attempt.isReady = false
    note(failure)
    guard let outcome = failure.outcome else {
      // The endpoint is not to blame.
      if failure.reason == .malformed(.unfitForHPACK), !failure.isSent { return reply(.headersTooLarge) }
      settleAttempt(status: 0)
      return reply(failure.error)
    }
    info.cause = failure.callCause(isToNode: attempt.isMesh)
    var input = retryInput(after: outcome)
    failure.describe(in: &input)
    let decision = RetryDecision(input, random: &worker.random)
    if case .connect(let why) = failure.reason {
      if !why.isLocal, attempt.isCounted, let ticket = attempt.ticket {
        routing.clusterState?.balancer.report(.connectFailed, ticket, now: now)
      }
      if !why.isLocal { countForRelease(status: 0) }
      info.tlsFault = if case .tls(let fault, _) = why { fault } else { nil }
    } else if outcome != .notProcessed, decision != .reconnect {
      settleAttempt(status: 0)
    }
    if !isHopeless(failure), carryOut(decision, for: input) { return }
    var answer = localReply(for: failure)
    // The application has not seen the request, so it is safe elsewhere.
    if peers.inbound != nil, caller.peer != nil, !caller.isInner, !failure.isSent {
      answer.fields.append((Names.notProcessed, Names.yes))
    }
    reply(answer)
  }

  private func note(_ failure: UpstreamFailure) {
    info.isNodeLost = failure.isNodeLost
    info.lacksExtendedConnect = failure == .noExtendedConnect
    info.upstreamCause = failure.cause
    info.transportFailure = failure.transportFailure
  }

  private func localReply(for failure: UpstreamFailure) -> ProxyReply {
    // Only another node is told that a workload is not here; all else that was not processed is a reset.
    let isReset = failure.reason == .notProcessed && (peers.inbound == nil || failure.cause != nil)
    var reply = ProxyReply(isReset ? .upstreamReset : failure.error, isRetried: retries.attempts > 1)
    guard let cause = failure.cause else { return reply }
    reply.answer.body += ", transport failure reason: \(Interruption(cause, at: .server).text)"
    if isGRPC, case .resetByPeer(let code) = cause {
      let isPastDeadline = callersTimeLimit.map { now - info.began >= $0 } ?? false
      reply.answer.grpcStatus = GRPCStatus.meant(byReset: code, isPastDeadline: isPastDeadline)
    }
    return reply
  }

  func attemptTimedOut() {
    guard phase == .connecting || phase == .sending else { return }
    noteEndOfWait()
    dropUpstream()
    settleAttempt(status: 0)
    if tryAgain(after: .perTryTimeout) { return }
    reply(.perTryTimeout)
  }

  /// Asks whether the request goes elsewhere, and begins that; false when this try was the last.
  func tryAgain(after outcome: AttemptOutcome, isSent: Bool = true) -> Bool {
    var input = retryInput(after: outcome)
    input.isSent = isSent
    return carryOut(RetryDecision(input, random: &worker.random), for: input)
  }

  var hasOtherEndpoint: Bool {
    caller.pinnedEndpoint == nil && worker.hasEndpoint(besides: attempt.endpoint, in: routing.cluster, of: state)
  }

  func wouldRetry(after failure: UpstreamFailure) -> Bool {
    guard phase == .connecting || phase == .sending, let outcome = failure.outcome else { return false }
    var input = retryInput(after: outcome)
    failure.describe(in: &input)
    return RetryDecision(input, random: &worker.random).sendsAgain
  }

  private func retryInput(after outcome: AttemptOutcome) -> RetryInput {
    var input = RetryInput(policy: retryPolicy, outcome: outcome, method: head.method)
    input.retriesDone = retries.count
    input.repicksDone = retries.repicks
    input.hasReconnected = retries.mustOpenNew
    input.canReplayBody = body.isReplayable
    input.hasResponseBegun = phase == .responding
    input.waitsAtLeastBackoff = route?.origin?.isGatewayAPI ?? false
    if let cluster = routing.cluster, let clusterState = routing.clusterState, snapshot.clusters.indices.contains(cluster) {
      input.maxRetries = snapshot.clusters[cluster].connectionPool.maxRetries
      input.budget = snapshot.clusters[cluster].connectionPool.retryBudget
      input.load = clusterState.load.current(for: input.budget, at: now)
    }
    return input
  }

  private func carryOut(_ decision: RetryDecision, for input: RetryInput) -> Bool {
    switch decision {
    case .giveUp(let reason):
      if !input.isSent, waitForEndpoint(leaveAttempt: { leaveAttempt(after: input.outcome) }) { return true }
      if reason == .exhausted, retries.count > 0 { info.flags.insert(.upstreamRetryLimitExceeded) }
      return false
    case .reconnect:
      info.cause = nil
      retries.forgetAttempt()
      retries.mustOpenNew = true
      uncount()
      beginAttempt()
    case .repick:
      retries.repicks += 1
      leaveAttempt(after: input.outcome)
      beginAttempt()
    case .retry(let wait):
      retries.count += 1
      worker.counters.retries += 1
      leaveAttempt(after: input.outcome)
      if wait <= .milliseconds(1) { beginAttempt() } else { pause(wait, then: .retry) }
    }
    return true
  }

  /// Every endpoint has been tried, and the last one has timed out at a node whose return nobody awaits.
  private func isHopeless(_ failure: UpstreamFailure) -> Bool {
    guard attempt.isMesh, failure.reason == .connect(.timedOut), let cluster = routing.cluster,
      snapshot.clusters.indices.contains(cluster), !worker.state.awaitsNode(of: attempt.endpoint)
    else {
      return false
    }
    return retries.tried.count >= snapshot.clusters[cluster].endpoints.count
  }

  /// The route's policy, with the caller's overrides.
  var retryPolicy: RetryPolicy? {
    guard let overrides = routing.overrides else { return writtenRetryPolicy }
    return overrides.adding(to: writtenRetryPolicy)
  }

  /// Inbound, a request that never reached the application is tried again: twice, unless the mesh says otherwise.
  private var writtenRetryPolicy: RetryPolicy? {
    guard peers.inbound != nil else { return route == nil ? snapshot.settings.defaultRetry : routeRetry }
    return isGRPC ? nil : snapshot.settings.inboundRetry
  }

  private func leaveAttempt(after outcome: AttemptOutcome) {
    pastRequests.note(failedAttempt: outcome)
    RequestEntry(exchange: self).count(retried: outcome)
    info.cause = nil
    countForRelease(dropped: outcome)
    dropUpstream()
    if trace != nil { tracing.endAttemptSpan(after: outcome) }
    uncount()
    if peers.inbound == nil { leaveWorkload(after: outcome) }
    worker.loop.cancel(timers.perTry)
    timers.perTry = .none
    phase = .deciding
  }

  /// Ends the upstream's part; its events are dropped from now on.
  func dropUpstream() {
    stopWaiting()
    attempt.isReady = false
    let dropped = attempt.upstream
    attempt.upstream = nil
    dropped?.cancel()
  }

  /// Tells the balancer how the endpoint did.
  func settleAttempt(status: Int) {
    guard attempt.isCounted, attempt.ticket != nil, routing.clusterState != nil else { return }
    let result: HostResult = status == 0 ? .localOriginFailure : .response(status: UInt16(clamping: status))
    lendTicket { $0.balancer.report(result, $1, now: now) }
    if phase != .responding { countForRelease(status: status) }
  }

  @inline(__always) private func lendTicket(to body: (ClusterState, HostTicket) -> Void) {
    lend(ifSet: &routing.clusterState) { cluster in lend(ifSet: &attempt.ticket) { body(cluster, $0) } }
  }

  func uncount(wakingOthers: Bool = true) {
    if let limits = inboundAdmission?.limits {
      inboundAdmission?.releaseShare()
      if wakingOthers { worker.connectionQueues.wakeNext(of: limits.load) }
    }
    guard attempt.isCounted, routing.clusterState != nil else { return }
    if attempt.uncountedStatus != 0 { countResponseForRelease() }
    attempt.isCounted = false
    lendTicket { $0.balancer.finished($1) }
    lend(ifSet: &routing.clusterState) { cluster in
      cluster.load.endRequest()
      if exchange(&attempt.isRetryCounted, with: false) { cluster.load.endRetry() }
      if wakingOthers { worker.connectionQueues.wakeNext(of: cluster.load) }
    }
  }

  func stopWaiting() {
    attempt.queue?.remove(self)
    if pipeline?.pending != nil { pipeline?.cancel() }
  }
}
