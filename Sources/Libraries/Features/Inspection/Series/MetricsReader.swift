import Primitives
import Telemetry

/// Tells what a worker has counted since the last look. It reads copies, so it costs requests nothing.
public struct MetricsReader: Sendable {
  /// The growth of one series.
  public struct Change: Sendable {
    public var flow: Int
    public var outcome: RequestOutcome
    public var numbers: CallNumbers
  }

  /// A series at the previous reading. Counts wrap around.
  struct Seen: Sendable {
    var total: UInt64 = 0
    var nanoseconds: UInt64 = 0
    /// Requests by bucket; of TCP connections opened and closed.
    var counts = DurationCounts()
  }

  /// By the numbers of the series.
  private var seen: [Seen] = []

  public init() {}

  public mutating func changes(in reading: MetricsReading) -> [Change] {
    var changes: [Change] = []
    reading.visitSeries { series, flow, outcome, cells in
      let isTCP = outcome.requestProtocol == .tcp
      let total = isTCP ? cells[0] &+ cells[1] &+ cells[2] &+ cells[3] : cells[0]
      while seen.count <= series { seen.append(Seen()) }
      guard total != seen[series].total else { return }
      seen[series].total = total
      let numbers = isTCP ? seen[series].connections(outcome, cells) : seen[series].requests(outcome, cells)
      changes.append(Change(flow: Int(flow), outcome: outcome, numbers: numbers))
    }
    return changes
  }
}

extension MetricsReader.Seen {
  fileprivate mutating func growth(_ index: Int, to count: UInt64) -> UInt32 {
    let now = UInt32(truncatingIfNeeded: count)
    defer { counts.buckets[index] = now }
    return now &- counts.buckets[index]
  }

  fileprivate mutating func requests(_ outcome: RequestOutcome, _ cells: Span<UInt64>) -> CallNumbers {
    var durations = DurationCounts()
    for index in durations.buckets.indices { durations.buckets[index] = growth(index, to: cells[1 + index]) }
    let time = cells[1 + RequestMetrics.buckets] &- nanoseconds
    nanoseconds = cells[1 + RequestMetrics.buckets]
    return CallNumbers(durations, ending: outcome.call, microseconds: time / 1000)
  }

  /// A failed connection is counted when it ends, since its outcome is not known before.
  fileprivate mutating func connections(_ outcome: RequestOutcome, _ cells: Span<UInt64>) -> CallNumbers {
    let opened = UInt64(growth(0, to: cells[0]))
    let closed = UInt64(growth(1, to: cells[1]))
    return CallNumbers(requests: opened, failures: outcome.call.failure == nil ? 0 : closed)
  }
}
