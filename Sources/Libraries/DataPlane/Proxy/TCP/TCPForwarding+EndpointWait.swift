import Networking
import Primitives
import SnapshotModel
import Traffic

extension TCPForwarding {
  /// False where the connection has to be refused now.
  func waitForEndpoint() -> Bool {
    guard refusal == nil, !wasDenied, !isFlow, caller.pinnedEndpoint == nil, let cluster, let clusterIndex,
      let load = clusterState?.load,
      let wait = EndpointWait(
        for: cluster, load, limit: worker.clusterManager.waitLimit(of: clusterIndex, in: snapshot), waited: now - began)
    else { return false }
    leaveAttempt()
    waitTimer = worker.loop.schedule(after: wait.pause, self)
    return true
  }

  func stopWaitingForEndpoint() {
    guard waitTimer != .none else { return }
    cancel(&waitTimer)
    clusterState?.load.endPending()
  }
}
