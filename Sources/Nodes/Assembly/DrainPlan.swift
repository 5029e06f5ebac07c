/// How a stopping node divides its drain time.
struct DrainPlan {
  /// The time for workloads to be taken out of routing and finish. The other half is for clients that use a gateway meanwhile.
  let workloads: Duration
  private let clientsEnd: ContinuousClock.Instant

  /// - Parameter drain: the time for the whole stop.
  init(_ drain: Duration, from start: ContinuousClock.Instant) {
    workloads = drain / 2
    clientsEnd = start + (drain - min(drain / 10, Self.farewell))
  }

  /// The time that is left for requests and connections.
  func clients(at now: ContinuousClock.Instant) -> Duration { max(.zero, now.duration(to: clientsEnd)) }

  /// The time reserved for notifying the other nodes and for writing to disk.
  private static let farewell: Duration = .milliseconds(500)
}
