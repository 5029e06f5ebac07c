import SnapshotModel
import Traffic

/// A place among the calls that wait for an endpoint of a cluster. Nothing of such a call has reached an application.
struct EndpointWait {
  /// Until the next try.
  let pause: Duration

  /// Takes a place, which the caller gives back with `endPending`. Nil where the call has to fail now.
  init?(for cluster: Cluster, _ load: CircuitBreakers, limit: Duration?, waited: Duration) {
    guard let limit, waited < limit else { return nil }
    let waiters = cluster.connectionPool.maxPendingRequests ?? ProxyLimits.endpointWaitersMax
    guard load.beginPending(ConnectionPoolPolicy(maxPendingRequests: waiters)) else { return nil }
    pause = min(ProxyLimits.endpointWaitInterval, limit - waited)
  }
}
