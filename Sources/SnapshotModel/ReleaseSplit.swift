import Synchronization

/// The workloads of a service during a release: the promoted ones, and the new ones.
public enum ReleaseSide: UInt8, Sendable {
  case primary, canary
}

/// How a cluster shares its requests between the sides of a release.
public final class ReleaseSplit: Sendable {
  /// The canary's percentage, from 1 to 99.
  public let weight: Int
  /// `v2`
  public let canaryName: String
  private let slowAfter: Duration?
  private let counts: ReleaseCounts

  public init(weight: Int, canaryName: String, slowAfter: Duration?, counts: ReleaseCounts) {
    (self.weight, self.canaryName, self.slowAfter, self.counts) = (weight, canaryName, slowAfter, counts)
  }

  /// Counts one attempt at the side that was chosen: a retry that succeeds at the primary must not hide the canary's failure.
  ///
  /// - Parameter duration: until the response began; nil for a connection.
  public func count(_ side: ReleaseSide, isFailed: Bool, duration: Duration? = nil) {
    let counters = counts[side]
    counters.attempts.wrappingAdd(1, ordering: .relaxed)
    if isFailed { counters.failed.wrappingAdd(1, ordering: .relaxed) }
    if let slowAfter, let duration, duration > slowAfter { counters.slow.wrappingAdd(1, ordering: .relaxed) }
  }
}

/// The attempts of all workers and clusters of a node at one release, since they were last taken.
public final class ReleaseCounts: Sendable {
  fileprivate final class Counters: Sendable {
    let attempts: Atomic<UInt32> = Atomic(0)
    let failed: Atomic<UInt32> = Atomic(0)
    let slow: Atomic<UInt32> = Atomic(0)
  }

  private let primary: Counters = Counters()
  private let canary: Counters = Counters()

  public init() {}

  fileprivate subscript(side: ReleaseSide) -> Counters { side == .canary ? canary : primary }

  public func take(_ side: ReleaseSide) -> (attempts: UInt32, failed: UInt32, slow: UInt32) {
    let counters = self[side]
    let (failed, slow) = (counters.failed.exchange(0, ordering: .relaxed), counters.slow.exchange(0, ordering: .relaxed))
    return (counters.attempts.exchange(0, ordering: .relaxed), failed, slow)
  }
}
