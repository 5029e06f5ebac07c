import Cluster
import Inspection
import MeshActors

/// Some numbers of the last 15 minutes, in steps.
struct RecentSeries: Encodable {
  /// Seconds of a step.
  var step = Int(CallSeriesSteps.seconds)
  /// When the last one ended, in milliseconds since 1970.
  var end: UInt64
  /// Requests a second.
  var rate: [Double]
  /// Percent.
  var failed: [Double]
  // Only for a single service. In milliseconds; 0 without requests.
  var p99: [Double]?
  var p50: [Double]?
  /// Requests under way at once, on average.
  var busy: [Double]?

  init(_ requests: [CallNumbers], failuresOf all: [CallNumbers], at milliseconds: UInt64) {
    let length = UInt64(CallSeriesSteps.seconds * 1000)
    end = milliseconds / length * length
    rate = requests.map { DashboardTable.short(Double($0.requests) / CallSeriesSteps.seconds) }
    failed = all.map { DashboardTable.short($0.failedShare * 100) }
  }

  init(ofService numbers: [CallNumbers], at milliseconds: UInt64) {
    self.init(numbers, failuresOf: numbers, at: milliseconds)
    p99 = numbers.map { DashboardTable.short($0.durations.percentile(0.99) ?? 0) }
    p50 = numbers.map { DashboardTable.short($0.durations.percentile(0.5) ?? 0) }
    busy = numbers.map { DashboardTable.short(Double($0.microseconds) / 1e6 / CallSeriesSteps.seconds) }
  }
}

struct MeshRecent: Encodable {
  struct Change: Encodable {
    var time: UInt64
    var revision: UInt64
    var author: String
  }
  struct Event: Encodable {
    var time: UInt64
    var node: String
    var state: String
  }

  var series: RecentSeries
  /// Newest first.
  var changes: [Change]
  /// Members that came or went, oldest first.
  var events: [Event]
}

/// Shows the last 15 minutes of the whole mesh.
struct RecentPanel {
  let node: NodeServices

  func recent() async -> MeshRecent {
    async let histories = node.meshTraffic.history(of: "")
    let events = await node.state.overview.overview().traffic.events
    let sums = await histories
    let hasGateways = sums[0].contains { $0.requests > 0 }
    return MeshRecent(
      series: RecentSeries(hasGateways ? sums[0] : sums[1], failuresOf: sums[1], at: node.clock.milliseconds()),
      changes: Self.changes(events),
      events: events.compactMap { event in
        guard let node = event.node, let state = event.state else { return nil }
        return MeshRecent.Event(time: event.time, node: node, state: state)
      })
  }

  static func changes(_ events: [ClusterEvent]) -> [MeshRecent.Change] {
    events.reversed().compactMap { event in
      event.revision.map { MeshRecent.Change(time: event.time, revision: $0, author: event.author ?? "") }
    }
  }

  /// When revisions were made, in milliseconds since 1970, as far as a node remembers it.
  func revisionTimes() async -> [UInt64: UInt64] {
    let events = await node.state.overview.overview().traffic.events
    return Dictionary(events.compactMap { event in event.revision.map { ($0, event.time) } }) { first, _ in first }
  }
}
