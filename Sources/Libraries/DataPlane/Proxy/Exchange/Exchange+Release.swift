import Primitives
import SnapshotModel
import Telemetry
import Traffic

// Counts attempts for the canary analysis of a release. Other requests pay only for checking the endpoint's `side`.
extension Exchange {
  /// Counts the current attempt, if its endpoint is part of a release. `status` is 0 if no response came.
  @inline(__always) func countForRelease(status: Int, grpcStatus: UInt8? = nil) {
    if let side = lease.endpoint?.side { count(at: side, status: UInt16(clamping: status), grpcStatus: grpcStatus) }
  }

  /// Handles a client that disconnects from a silent response. With a content length, that counts as a stall. Without one it may
  /// be an event stream, which ends this way for canary and primary alike, so its duration counts.
  @inline(never) func noteLeavingResponse() {
    guard now > info.responseMoved, now - info.responseMoved >= .milliseconds(CallOutcome.abandonedAfterMilliseconds) else {
      return
    }
    if info.hasLength {
      info.isStalled = true
    } else if let side = lease.endpoint?.side, info.uncountedStatus != 0, !isGRPC {
      count(at: side, status: exchange(&info.uncountedStatus, with: 0))
    }
  }

  func countWaitForRelease() {
    guard let side = lease.endpoint?.side, let cluster = routing.cluster else { return }
    snapshot.clusters[cluster].release?.count(side, waiting: now - attempt.began)
  }

  /// Counts an attempt whose response was forwarded. This happens at the response's end, since the body may break off.
  @inline(never) func countResponseForRelease() {
    let status = exchange(&info.uncountedStatus, with: 0)
    guard let side = lease.endpoint?.side else { return }
    // Use the time to the response head, so that a large response does not count as slow.
    let head = info.serviceMilliseconds.map { Duration.milliseconds($0) }
    count(
      at: side, status: status, grpcStatus: grpc?.status, flags: info.isStalled ? .streamIdleTimeout : info.flags, taking: head,
      isShort: info.hasLength && info.responseBodyBytes <= ProxyLimits.shortResponseBytes)
  }

  @inline(never) private func count(
    at side: ReleaseSide, status: UInt16, grpcStatus: UInt8? = nil, flags: ResponseFlags = [], taking duration: Duration? = nil,
    isShort: Bool = false
  ) {
    guard lease.isActive, let cluster = routing.cluster, snapshot.clusters.indices.contains(cluster) else { return }
    snapshot.clusters[cluster].release?.count(
      side, AnswerClass(ofAttempt: status, grpcStatus: grpcStatus, flags: flags),
      duration: duration ?? now - attempt.began, latency: isShort ? now - attempt.began : nil)
  }
}
