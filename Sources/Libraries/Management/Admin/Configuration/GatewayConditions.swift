import MeshObjects
import Synchronization

/// Remembers the conditions of Gateway API objects, so that an unchanged condition keeps its time.
final class GatewayConditions: Sendable {
  private let times = Mutex(GatewayAPI.ConditionTimes())

  /// Computes a status from the previous condition timestamps, and stores the new timestamps.
  func follow(_ status: (GatewayAPI.ConditionTimes) -> GatewayAPI.Status) -> GatewayAPI.Status {
    let next = status(times.withLock { $0 })
    times.withLock { $0 = next.times }
    return next
  }
}
