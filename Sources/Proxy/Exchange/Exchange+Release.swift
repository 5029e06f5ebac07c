import Primitives
import SnapshotModel
import Traffic

// The attempts at a service during a release, for its judge. Other requests pay for the look at the endpoint's side alone.
extension Exchange {
  /// - Parameter status: 0 where no response came.
  @inline(__always) func countForRelease(status: Int) {
    if let side = attempt.endpoint?.side { count(at: side, status: status) }
  }

  /// An attempt whose response is dropped for another attempt. All others have been counted.
  func countForRelease(dropped outcome: AttemptOutcome) {
    switch outcome {
    // The refusal of a workload of this node comes from no upstream, and has been counted.
    case .response(let response) where attempt.upstream != nil:
      let grpc = response.status == 200 ? response.grpcStatus.map(GRPCStatus.http) : nil
      countForRelease(status: grpc ?? Int(response.status))
    case .notProcessed: countForRelease(status: 0)
    default: break
    }
  }

  @inline(never) private func count(at side: ReleaseSide, status: Int) {
    guard attempt.isCounted, let cluster = routing.cluster, snapshot.clusters.indices.contains(cluster) else { return }
    // A stream of gRPC is judged at its end, and is not slow for being long.
    let head = phase == .responding ? info.serviceMilliseconds.map { Duration.milliseconds($0) } : nil
    // No version may be promoted whose callers the policies deny. An application's usual 403s are the same at both sides.
    let isFailed = status == 0 || status == 403 || status >= 500
    snapshot.clusters[cluster].release?.count(side, isFailed: isFailed, duration: head ?? now - attempt.began)
  }
}
