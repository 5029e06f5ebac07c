import Cluster
import Inspection
import MeshActors

/// Traffic metrics for the last 15 minutes, as time series.
struct RecentSeries: Encodable {
  /// The length of a time step in seconds.
  var step = Int(CallSeriesSteps.seconds)
  /// The end of the last time step, in milliseconds since 1970.
  var end: UInt64
  /// Before this moment, a step without requests may only have been forgotten.
  var wholeSince: UInt64
  /// Requests a second.
  var rate: [Double]
  /// Percent.
  var failed: [Double]
  // Only for a single service. In milliseconds; 0 without requests.
  var p99: [Double]?
  var p50: [Double]?
  /// The average number of requests in flight.
  var busy: [Double]?

  init(_ requests: [CallNumbers], failuresOf all: [CallNumbers], wholeSince: UInt64, at milliseconds: UInt64) {
    self.wholeSince = wholeSince
    let length = UInt64(CallSeriesSteps.seconds * 1000)
    end = milliseconds / length * length
    rate = requests.map { DashboardTable.short(Double($0.requests) / CallSeriesSteps.seconds) }
    failed = all.map { DashboardTable.short($0.failedShare * 100) }
  }

  init(ofService numbers: [CallNumbers], wholeSince: UInt64, at milliseconds: UInt64) {
    self.init(numbers, failuresOf: numbers, wholeSince: wholeSince, at: milliseconds)
    p99 = numbers.map { DashboardTable.short($0.durations.percentile(0.99) ?? 0) }
    p50 = numbers.map { DashboardTable.short($0.durations.percentile(0.5) ?? 0) }
    busy = numbers.map { DashboardTable.short(Double($0.microseconds) / 1e6 / CallSeriesSteps.seconds) }
  }
}

struct MeshRecent: Encodable {
  var series: RecentSeries
  /// Newest first.
  var changes: [ClusterEvent]
  /// Members that came or went, oldest first.
  var events: [ClusterEvent]
}

/// Shows the last 15 minutes of the whole mesh.
struct RecentPanel {
  let meshTraffic: TrafficCollection
  let overviewCache: OverviewCache
  let clock: WallClock

  func recent() async -> MeshRecent {
    // The empty id asks for the whole mesh.
    async let histories = meshTraffic.history(of: "")
    let events = await overviewCache.overview().traffic.events
    let history: CallHistory = await histories
    let gatewayCalls = history.series[0]
    let allCalls = history.series[1]
    let hasGateways = gatewayCalls.contains { $0.requests > 0 }
    return MeshRecent(
      series: RecentSeries(
        hasGateways ? gatewayCalls : allCalls, failuresOf: allCalls, wholeSince: history.wholeSince,
        at: clock.milliseconds()),
      changes: events.reversed().filter { $0.revision != nil }, events: events.filter { $0.state != nil })
  }

  /// When revisions were made, in milliseconds since 1970, as far as a node remembers it.
  func revisionTimes() async -> [UInt64: UInt64] {
    let events = await overviewCache.overview().traffic.events
    return Dictionary(events.compactMap { event in event.revision.map { ($0, event.time) } }) { first, _ in first }
  }
}
