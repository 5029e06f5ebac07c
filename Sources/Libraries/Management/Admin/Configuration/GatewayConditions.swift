import MeshObjects
import Synchronization

/// Remembers the conditions of Gateway API objects, so that an unchanged condition keeps its time.
final class GatewayConditions: Sendable {
  private let times = Mutex(GatewayAPI.ConditionTimes())

  /// Has a status computed with the times of the one before, and keeps its own.
  func follow(_ status: (GatewayAPI.ConditionTimes) -> GatewayAPI.Status) -> GatewayAPI.Status {
    let next = status(times.withLock { $0 })
    times.withLock { $0 = next.times }
    return next
  }
}
