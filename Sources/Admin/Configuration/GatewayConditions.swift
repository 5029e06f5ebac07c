import MeshObjects
import Synchronization

/// What this node has said of the Gateway API's objects, so that a condition keeps its time while it stays as it is.
final class GatewayConditions: Sendable {
  private let times = Mutex(GatewayAPI.ConditionTimes())

  /// Has a status computed with the times of the one before, and keeps its own.
  func follow(_ status: (GatewayAPI.ConditionTimes) -> GatewayAPI.Status) -> GatewayAPI.Status {
    let next = status(times.withLock { $0 })
    times.withLock { $0 = next.times }
    return next
  }
}
