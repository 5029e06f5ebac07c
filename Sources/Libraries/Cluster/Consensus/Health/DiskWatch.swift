import Primitives

/// Judges a disk by how long the writes of the Raft log take.
public struct DiskWatch: Sendable, Equatable {
  /// The time that the latest write took.
  public private(set) var lastSync: Duration = .zero
  private var slowSyncs: Int = 0
  private var pending: Int = 0
  /// The start time of the write in progress or, if there is none, the end time of the last write.
  private var since: Instant = .zero

  public init() {}

  public mutating func began(at now: Instant) {
    if pending == 0 { since = now }
    pending += 1
  }

  /// Records a finished write.
  ///
  /// - Parameter time: how long the write itself took. It excludes waiting for a CPU, which is not the disk's fault.
  public mutating func ended(after time: Duration, at now: Instant) {
    pending -= 1
    since = now
    lastSync = time
    slowSyncs = time >= HealthLimits.slowSync ? slowSyncs + 1 : 0
  }

  public func waiting(at now: Instant) -> Duration { pending > 0 ? now - since : .zero }

  public func fault(at now: Instant) -> StorageFault? {
    if waiting(at: now) >= HealthLimits.stalledSync { return .stalled(waiting(at: now)) }
    return slowSyncs >= HealthLimits.slowSyncsMin ? .slow(lastSync) : nil
  }

  public var isSuspect: Bool { lastSync >= HealthLimits.noticeableSync }

  /// Whether to probe the disk. An idle cluster writes nothing, so it would not notice a fault starting or ending.
  public func isProbeDue(isVoter: Bool, at now: Instant) -> Bool {
    guard pending == 0 else { return false }
    return isSuspect || (isVoter && now - since >= HealthLimits.probeInterval)
  }

  /// The time to add to Raft's timeouts where a sync takes that long.
  public static func gracePeriod(forSyncOf time: Duration) -> Duration {
    time < HealthLimits.noticeableSync || mutated(.fixedElectionTimeout) ? .zero : min(time * 4, HealthLimits.syncGraceMax)
  }
}
