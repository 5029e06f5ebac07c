/// How a node that stops divides its time.
struct DrainPlan {
  /// For the workloads to be chosen by nobody any more and to finish. Clients that come through a gateway meanwhile need the
  /// other half.
  let workloads: Duration
  private let clientsEnd: ContinuousClock.Instant

  /// - Parameter drain: for everything.
  init(_ drain: Duration, from start: ContinuousClock.Instant) {
    workloads = drain / 2
    clientsEnd = start + (drain - min(drain / 10, Self.farewell))
  }

  /// The time that is left for requests and connections.
  func clients(at now: ContinuousClock.Instant) -> Duration { max(.zero, now.duration(to: clientsEnd)) }

  /// Kept for telling the others, and for the disk.
  private static let farewell: Duration = .milliseconds(500)
}
