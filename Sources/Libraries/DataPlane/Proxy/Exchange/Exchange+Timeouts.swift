import HTTPCodec
import Networking
import Primitives
import SnapshotModel
import Traffic

// How long an answer is waited for (Envoy, "Router"): both clocks start when the request has ended. An upload may take its time,
// and a stream goes on for as long as its client sends.
extension Exchange {
  /// Nothing of the request is still to come. What follows a wish for another protocol is no part of it.
  private var requestHasEnded: Bool { body.hasEnded || head.wantsUpgrade }

  var callersTimeLimit: Duration? {
    head.headers.value(.grpcTimeout).flatMap { RequestTimeouts.grpcTimeout(head.headers.copy($0).span) }
  }

  /// Takes the route's limit, capped by a gRPC caller's own. An injected delay is over by now and does not count.
  func limitTime() {
    let callerLimit = isGRPC ? callersTimeLimit : nil
    let limit = routing.overrides?.timeout ?? routing.facts.timeout
    guard let total = RequestTimeouts.total(route: limit, caller: callerLimit) else { return }
    grpc?.isCallersDeadline = total == callerLimit
    timers.timeLimit = total
    if requestHasEnded { armTotalTimer() }
  }

  /// The client has said all: from now on its answer is waited for.
  func awaitAnswer() {
    guard phase != .tunnel else { return }
    armTotalTimer()
    // A caller's limit on tries does not cut short the workload's own decision.
    if peers.inbound != nil, inboundAdmission?.hasPassed != true { return }
    if phase == .connecting || phase == .sending, attempt.queue == nil || attempt.isWoken { armPerTryTimer() }
  }

  private func armTotalTimer() {
    guard let timeLimit = timers.timeLimit, timers.total == .none else { return }
    timers.deadline = now + timeLimit
    timers.total = worker.loop.schedule(at: timers.deadline, self)
  }

  /// Arms the timer of an attempt that begins after the request's end; otherwise `awaitAnswer` does it.
  func armPerTryTimer() {
    guard requestHasEnded, timers.perTry == .none, let limit = perTryTimeout else { return }
    timers.perTry = worker.loop.schedule(after: limit, self)
  }

  /// How long one try may take; nil where only the whole request is limited. A limit that is no shorter than that of the
  /// whole is none.
  var perTryTimeout: Duration? {
    guard let limit = routing.overrides?.perTryTimeout ?? routing.facts.perTryTimeout, limit > .zero else { return nil }
    if let total = routing.overrides?.timeout ?? routing.facts.timeout, total > .zero, limit >= total { return nil }
    return limit
  }

  /// The client sends its request's body more slowly than it must, and the upstream is not the reason.
  var bodyIsTooSlow: Bool {
    let elapsed = now - info.began
    guard elapsed > OverloadLimits.bodyGrace, (attempt.upstream?.pendingOutput ?? 0) < ProxyLimits.outputLowWater else {
      return false
    }
    return Double(info.requestBodyBytes) < elapsed.inSeconds * OverloadLimits.bodyBytesPerSecondMin
  }

  /// Tells the server how long its answer is waited for.
  func announceTimeLimit() {
    if manager.defaults.headers.leavesOutDebug || routing.omitted.contains(.expectedTimeout) { return }
    var limit = perTryTimeout
    if let timeLimit = timers.timeLimit {
      let left = timers.deadline == .distantFuture ? timeLimit : timers.deadline - now
      limit = min(limit ?? left, left)
    }
    // Zero would mean without limit.
    if let limit { head.headers.set(Names.expectedTimeout, number: max(1, milliseconds(limit))) }
  }
}
