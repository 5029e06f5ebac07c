/// Counts how often the workloads of one side of a release have stopped. A version that crashes between two requests fails none of them.
public struct WorkloadStops: Sendable, Equatable {
  /// The number of stops per workload that are tolerated as deliberate restarts.
  private static let restartsAllowed: Int = 2

  private var serving: Set<String> = []
  private var mostServing: Int = 0
  private(set) var count: Int = 0
  /// In milliseconds since 1970.
  private(set) var latest: UInt64 = 0

  public init() {}

  /// - Parameter workloads: those that serve now.
  public mutating func observe(_ workloads: Set<String>, at now: UInt64) {
    let gone: Int = serving.subtracting(workloads).count
    if gone > 0 {
      count += gone
      latest = now
    }
    serving = workloads
    mostServing = max(mostServing, workloads.count)
  }

  func isCrashing(beside other: WorkloadStops) -> Bool { count > other.count + Self.restartsAllowed * mostServing }
}
