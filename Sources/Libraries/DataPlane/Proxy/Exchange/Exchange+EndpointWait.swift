import Primitives
import SnapshotModel
import Traffic

extension Exchange {
  /// False where the request has to fail now.
  ///
  /// - Parameter leaveAttempt: gives up the try that has failed, if any.
  @inline(never) func waitForEndpoint(leaveAttempt: () -> Void) -> Bool {
    guard peers.inbound == nil, caller.pinnedEndpoint == nil, body.isReplayable, let cluster = routing.cluster,
      let load = routing.clusterState?.load,
      let wait = EndpointWait(
        for: snapshot.clusters[cluster], load, limit: worker.clusterManager.waitLimit(of: cluster, in: snapshot),
        waited: now - info.began)
    else { return false }
    leaveAttempt()
    retries.tried = []
    phase = .deciding
    pause(wait.pause, then: .endpoint)
    return true
  }

  func endWaitForEndpoint() {
    info.hasWaitedOnPurpose = true
    routing.clusterState?.load.endPending()
    beginAttempt()
  }
}
