import HTTP2
import HTTPCodec
import Primitives
import SnapshotModel
import Telemetry
import Traffic

// What `RetryDecision` needs to know of a request, and the reply after its last attempt.
extension Exchange {
  var hasOtherEndpoint: Bool {
    caller.pinnedEndpoint == nil && worker.hasEndpoint(besides: lease.endpoint, in: routing.cluster, of: state)
  }

  /// See `RetryInput.isThroughNode`.
  var isThroughNode: Bool { lease.endpoint.map { !$0.isLocal && ($0.mesh != nil || $0.place.gateway != nil) } ?? false }

  /// Whether the request would not be sent again if its reused connection turned out to be closed.
  @inline(__always) var needsFreshConnection: Bool { !head.method.isSafe && (!head.method.isIdempotent || isThroughNode) }

  func retryInput(after outcome: AttemptOutcome) -> RetryInput {
    var input = RetryInput(policy: retryPolicy, outcome: outcome, method: head.method)
    input.retriesDone = retries.count
    input.repicksDone = retries.repicks
    input.movesDone = retries.moves
    input.hasReconnected = retries.mustOpenNew
    input.canReplayBody = body.isReplayable
    input.hasResponseBegun = phase.isResponding
    if hasApplicationHungUp(in: outcome) { input.answerToReset = workloadsAnswer(503) }
    input.waitsAtLeastBackoff = route?.origin?.isGatewayAPI ?? false
    if let cluster = routing.cluster, let clusterState = lease.cluster, snapshot.clusters.indices.contains(cluster) {
      input.maxRetries = snapshot.clusters[cluster].connectionPool.maxRetries
      input.budget = snapshot.clusters[cluster].connectionPool.retryBudget
      input.load = clusterState.load.current(for: input.budget, at: now)
    }
    return input
  }

  /// Whether the application closed or reset the connection. A caller on the same node sees the reset directly. A caller on another node
  /// gets a response that names the reset as its cause.
  private func hasApplicationHungUp(in outcome: AttemptOutcome) -> Bool {
    guard case .response = outcome else { return outcome == .reset && peers.inbound == nil && inboundAdmission != nil }
    return info.cause == .closed || info.cause == .reset
  }

  /// A local reply of the workload's side, as a caller on another node would get it.
  func workloadsAnswer(_ status: UInt16) -> AttemptResponse {
    isGRPC ? AttemptResponse(status: 200, grpcStatus: LocalReply.grpcStatus(forHTTP: status)) : AttemptResponse(status: status)
  }

  func attemptResponse(_ head: borrowing ResponseHead) -> AttemptResponse {
    let grpc = head.headers.value(.grpcStatus).flatMap { parseDecimal(head.headers.copy($0), max: 255) }
    var response = AttemptResponse(
      status: UInt16(clamping: head.status), grpcStatus: grpc.map { UInt8(clamping: $0) },
      isOverloaded: head.headers.contains(.overloaded), isRateLimited: head.headers.contains(.ratelimited))
    if let overrides = routing.overrides {
      response.hasRetriableHeader = overrides.headerNames.contains { head.headers.value($0) != nil }
    }
    return response
  }

  /// Whether all endpoints have been tried, and the last timed out connecting to a node that is not expected back.
  func isHopeless(_ failure: UpstreamFailure) -> Bool {
    guard attempt.isMesh, failure.reason == .connect(.timedOut), let cluster = routing.cluster,
      snapshot.clusters.indices.contains(cluster), worker.state.reach(ofNodeOf: lease.endpoint) != .silent
    else {
      return false
    }
    return lease.tried.count >= snapshot.clusters[cluster].endpoints.count
  }

  /// The route's policy, with the caller's overrides.
  var retryPolicy: RetryPolicy? {
    guard let overrides = routing.overrides else { return writtenRetryPolicy }
    return overrides.adding(to: writtenRetryPolicy)
  }

  private var writtenRetryPolicy: RetryPolicy? {
    guard peers.inbound == nil else { return workloadRetryPolicy }
    return route == nil ? snapshot.settings.defaultRetry : routeRetry
  }

  /// The retry policy of the destination's side. By default it allows two retries of a request that never reached the application.
  var workloadRetryPolicy: RetryPolicy? { isGRPC ? nil : snapshot.settings.inboundRetry }

  func localReply(for failure: UpstreamFailure) -> ProxyReply {
    // Only a calling node is told that the workload is gone. Other unprocessed requests are reported as resets.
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
}
