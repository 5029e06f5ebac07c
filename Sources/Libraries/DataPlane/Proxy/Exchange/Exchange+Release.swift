import Primitives
import SnapshotModel
import Telemetry
import Traffic

// The attempts at a service during a release, for its judge. Other requests pay for the look at the endpoint's side alone.
extension Exchange {
  /// - Parameter status: 0 where no response came.
  @inline(__always) func countForRelease(status: Int) {
    if let side = attempt.endpoint?.side { count(at: side, status: UInt16(clamping: status)) }
  }

  /// An attempt whose response is dropped for another attempt. All others have been counted.
  func countForRelease(dropped outcome: AttemptOutcome) {
    switch outcome {
    // The refusal of a workload of this node comes from no upstream, and has been counted.
    case .response(let response) where attempt.upstream != nil:
      if let side = attempt.endpoint?.side { count(at: side, status: response.status, grpcStatus: response.grpcStatus) }
    case .notProcessed: countForRelease(status: 0)
    default: break
    }
  }

  /// A response with a length has stalled if its client leaves after a silence. One without may be a stream of events, which ends
  /// so on both sides of a release; it counts with its whole duration.
  @inline(never) func noteLeavingResponse() {
    guard now > info.responseMoved, now - info.responseMoved >= .milliseconds(CallOutcome.abandonedAfterMilliseconds) else {
      return
    }
    if info.hasLength {
      info.isStalled = true
    } else if let side = attempt.endpoint?.side, attempt.uncountedStatus != 0, !isGRPC {
      count(at: side, status: exchange(&attempt.uncountedStatus, with: 0))
    }
  }

  func countWaitForRelease() {
    guard let side = attempt.endpoint?.side, let cluster = routing.cluster, snapshot.clusters.indices.contains(cluster) else {
      return
    }
    snapshot.clusters[cluster].release?.count(side, waiting: now - attempt.began)
  }

  /// An attempt whose response was passed on counts at its end, since the body may break off.
  @inline(never) func countResponseForRelease() {
    let status = exchange(&attempt.uncountedStatus, with: 0)
    guard let side = attempt.endpoint?.side else { return }
    // A response is not slow for being long.
    let head = info.serviceMilliseconds.map { Duration.milliseconds($0) }
    count(
      at: side, status: status, grpcStatus: grpc?.status, flags: info.isStalled ? .streamIdleTimeout : info.flags, taking: head,
      isShort: info.hasLength && info.responseBodyBytes <= ProxyLimits.shortResponseBytes)
  }

  @inline(never) private func count(
    at side: ReleaseSide, status: UInt16, grpcStatus: UInt8? = nil, flags: ResponseFlags = [], taking duration: Duration? = nil,
    isShort: Bool = false
  ) {
    guard attempt.isCounted, let cluster = routing.cluster, snapshot.clusters.indices.contains(cluster) else { return }
    snapshot.clusters[cluster].release?.count(
      side, AnswerClass(ofAttempt: status, grpcStatus: grpcStatus, flags: flags),
      duration: duration ?? now - attempt.began, latency: isShort ? now - attempt.began : nil)
  }
}
