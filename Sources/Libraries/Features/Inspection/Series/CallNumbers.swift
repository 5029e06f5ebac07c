import Primitives
import Telemetry

/// Durations of requests, in the buckets of `istio_request_duration_milliseconds`. Counts of workers, nodes and steps can be
/// added up; percentiles cannot.
public struct DurationCounts: Hashable, Sendable {
  /// Stored inline, because a mesh has thousands of histograms and every query sums them again.
  var buckets = InlineArray<20, UInt32>(repeating: 0)

  public init() {}

  public init(buckets: InlineArray<20, UInt32>) { self.buckets = buckets }

  public init(_ counts: [UInt64]) {
    for (index, count) in zip(buckets.indices, counts) { buckets[index] = UInt32(clamping: count) }
  }

  public static func == (a: Self, b: Self) -> Bool { a.buckets.indices.allSatisfy { a.buckets[$0] == b.buckets[$0] } }
  public func hash(into hasher: inout Hasher) { for index in buckets.indices { hasher.combine(buckets[index]) } }

  public var total: UInt64 { count(from: 0) }

  /// The number of durations above `milliseconds`, which must be the bound of a bucket.
  func count(above milliseconds: Double) -> UInt64 {
    count(from: RequestMetrics.durationScale.shownBounds.firstIndex { $0 > milliseconds } ?? buckets.count - 1)
  }

  /// Avoids ranges, which are very slow in the demo's unoptimised build: a diagnosis calls this thousands of times.
  private func count(from first: Int) -> UInt64 {
    var sum: UInt64 = 0
    var index = first
    while index < 20 {
      sum &+= UInt64(buckets[index])
      index += 1
    }
    return sum
  }

  /// The count of each bucket, without the empty buckets at the end.
  var counts: [UInt64] {
    guard let lastUsed = buckets.indices.last(where: { buckets[$0] > 0 }) else { return [] }
    return (0...lastUsed).map { UInt64(buckets[$0]) }
  }

  public mutating func add(_ other: DurationCounts) {
    for index in buckets.indices { buckets[index] &+= other.buckets[index] }
  }

  /// The time within which this share of requests was answered, in milliseconds; nil without any. Within a bucket times are taken
  /// for evenly spread, as Prometheus' `histogram_quantile` does.
  public func percentile(_ share: Double) -> Double? {
    let total = total
    guard total > 0 else { return nil }
    let bounds = RequestMetrics.durationScale.shownBounds
    let wanted = share * Double(total)
    var below = 0.0
    for index in bounds.indices where buckets[index] > 0 {
      let count = buckets[index]
      let reached = below + Double(count)
      if reached >= wanted {
        let low = index == 0 ? 0 : bounds[index - 1]
        return low + (bounds[index] - low) * max(0, wanted - below) / Double(count)
      }
      below = reached
    }
    return bounds.last
  }
}

extension DurationCounts: Codable {
  public init(from decoder: any Decoder) throws { self.init(try [UInt64](from: decoder)) }
  public func encode(to encoder: any Encoder) throws { try counts.encode(to: encoder) }
}

/// The counts of some requests. For TCP, the connections that were opened and those that failed.
public struct CallNumbers: Hashable, Sendable, Codable {
  public var requests: UInt64
  public var failures: UInt64
  /// The total duration of the requests.
  public var microseconds: UInt64
  public var durations: DurationCounts

  public init(
    requests: UInt64 = 0, failures: UInt64 = 0, microseconds: UInt64 = 0, durations: DurationCounts = DurationCounts()
  ) {
    self.requests = requests
    self.failures = failures
    self.microseconds = microseconds
    self.durations = durations
  }

  public mutating func add(_ other: CallNumbers) {
    requests &+= other.requests
    failures &+= other.failures
    microseconds &+= other.microseconds
    durations.add(other.durations)
  }

  /// The share of requests that failed, from 0 to 1.
  public var failedShare: Double { requests == 0 ? 0 : min(1, Double(failures) / Double(requests)) }

  /// Splits the counts into successes and failures. Only the latest fault is kept, so all failures get that one.
  public func results(failingBy fault: CallFault, isOpaque: Bool? = nil) -> [(result: CallResult, durations: DurationCounts)] {
    let isOpaque = isOpaque ?? (durations.total == 0)
    let good = isOpaque ? CallResult(.connectionOpened) : CallResult(.request, status: 200)
    let bad = CallResult(
      isOpaque ? .connectionEnded : .request, status: fault.status, grpcStatus: fault.grpcStatus, flags: fault.flags)
    let successes = isOpaque ? requests : requests - min(requests, failures)
    // The histogram cannot be split. A part that is not the whole gets all its calls in the first bucket.
    return [(good, successes), (bad, failures)].filter { $1 > 0 }.map { result, count in
      (result, count == durations.total ? durations : DurationCounts([count]))
    }
  }

  // MARK: Packed

  // The counts of one call for one time step take about 12 bytes, in memory and on the wire.

  public func encode(to writer: inout ByteWriter) {
    writer.varint(requests)
    writer.varint(failures)
    writer.varint(microseconds)
    durations.encode(to: &writer)
  }

  public init(from reader: inout ByteReader) throws(ByteError) {
    self.init(
      requests: try reader.varint(), failures: try reader.varint(), microseconds: try reader.varint(),
      durations: try DurationCounts(from: &reader))
  }
}

extension DurationCounts {
  /// Writes the index of the first used bucket, the number of buckets up to the last used one, and their counts.
  public func encode(to writer: inout ByteWriter) {
    let first = buckets.indices.first { buckets[$0] > 0 } ?? 0
    let last = buckets.indices.last { buckets[$0] > 0 } ?? -1
    writer.count(first)
    writer.count(last + 1 - first)
    for index in first..<(last + 1) { writer.varint(UInt64(buckets[index])) }
  }

  public init(from reader: inout ByteReader) throws(ByteError) {
    self.init()
    let first = try reader.count(max: buckets.count)
    let count = try reader.count(max: buckets.count - first)
    for index in first..<(first + count) { buckets[index] = UInt32(clamping: try reader.varint()) }
  }
}
