import Primitives
import Telemetry

/// A node's refusals of the last 15 minutes. Times are milliseconds of one clock.
public struct RefusalHistory: Sendable {
  private struct Entry: Sendable {
    var total: UInt64 = 0
    var detail = ""
    /// The time of the first refusal after a minute without any.
    var began: UInt64
    var last: UInt64
    /// Oldest first.
    var steps: [(number: UInt64, count: UInt64)] = []
  }

  private var entries: [RefusedCall: Entry] = [:]

  private static let minute: UInt64 = 60_000

  public init() {}

  /// - Parameter monotonic: the same moment as `now`, on the clock by which `counts` has its times.
  public mutating func add(_ counts: RefusalCounts, at now: UInt64, monotonic: Instant = .zero) {
    func time(of instant: Instant?) -> UInt64 {
      now - min(now, UInt64(max(0, (monotonic - (instant ?? monotonic)).nanosecondsClamped)) / 1_000_000)
    }
    let step = CallSeriesSteps.step(at: now).number
    expire(at: step)
    for (call, refused) in counts.calls {
      let key = call.key(in: entries)
      let first = time(of: refused.times?.lowerBound)
      var entry = entries[key] ?? Entry(began: first, last: first)
      if first - min(first, entry.last) > Self.minute { entry.began = first }
      entry.total &+= refused.count
      entry.detail = refused.detail
      entry.last = time(of: refused.times?.upperBound)
      if entry.steps.last?.number != step { entry.steps.append((step, 0)) }
      entry.steps[entry.steps.count - 1].count &+= refused.count
      entries[key] = entry
    }
  }

  /// Drops expired time steps, and any that lie in the future because the clock was set back.
  private mutating func expire(at step: UInt64) {
    let kept = (step - min(step, UInt64(CallSeriesSteps.count)))...step
    entries = entries.compactMapValues { entry in
      var entry = entry
      entry.steps.removeAll { !kept.contains($0.number) }
      return entry.steps.isEmpty ? nil : entry
    }
  }

  public func recent(at now: UInt64) -> [RecentRefusal] {
    let step = CallSeriesSteps.step(at: now).number
    let all = entries.map { call, entry in
      let lastMinute = entry.steps.filter { $0.number + UInt64(CallSeriesSteps.minute) >= step }
      return RecentRefusal(
        call: call, detail: entry.detail, count: entry.steps.reduce(0) { $0 &+ $1.count },
        lastMinute: lastMinute.reduce(0) { $0 &+ $1.count }, sinceFirst: now - min(now, entry.began),
        sinceLast: now - min(now, entry.last))
    }
    return RecentRefusal.merged(all)
  }

  public var metric: MetricFamily {
    MetricFamily(
      \.meshRefusalsTotal,
      series: entries.map { call, entry in
        MetricSeries(
          labelValues: [
            call.caller.namespace, call.caller.name, call.service.namespace, call.service.name, call.reason.rawValue,
          ],
          value: .number(Double(entry.total)))
      })
  }
}

/// Refused calls as nodes report them to each other.
public struct RecentRefusal: Hashable, Sendable, Codable {
  public var call: RefusedCall
  /// The detail of the latest refusal.
  public var detail: String
  /// The number of refusals in the last 15 minutes.
  public var count: UInt64
  public var lastMinute: UInt64
  /// Milliseconds since the first refusal after a minute without any, and since the last one. Ages need no common clock.
  public var sinceFirst: UInt64
  public var sinceLast: UInt64

  /// Sums the refusals of identical calls, sorts the currently most refused first, and truncates to the limit.
  public static func merged(_ all: [RecentRefusal]) -> [RecentRefusal] {
    let sums = Dictionary(all.map { ($0.call, $0) }) { a, b in
      var (latest, earlier) = a.sinceLast <= b.sinceLast ? (a, b) : (b, a)
      latest.count &+= earlier.count
      latest.lastMinute &+= earlier.lastMinute
      if earlier.lastMinute > 0 { latest.sinceFirst = max(latest.sinceFirst, earlier.sinceFirst) }
      return latest
    }
    let sorted = sums.values.sorted { a, b in
      a.lastMinute != b.lastMinute ? a.lastMinute > b.lastMinute : a.order < b.order
    }
    return Array(sorted.prefix(InspectionLimits.reportedRefusalsMax))
  }

  private var order: (UInt64, String, String, String) { (sinceLast, call.service.id, call.caller.id, call.reason.rawValue) }
}
