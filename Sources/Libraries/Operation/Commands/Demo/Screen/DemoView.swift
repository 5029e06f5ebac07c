import AdminProtocol
import Primitives

/// What the demo shows at one moment.
struct DemoView {
  struct Traffic {
    let total: TrafficGenerator.Counts
    /// The page request counts since a node's process ended.
    let outage: (node: String, pages: TrafficGenerator.Counts)?
    let pagesPerSecond: Double
    let median: Duration
    /// The percentage of page views served by each version of reviews since the last configuration change.
    let shares: [(reviews: ReviewsSeen, percent: Int)]

    init(
      _ recent: [TrafficGenerator.Sample], sinceChange: [TrafficGenerator.Sample], _ total: TrafficGenerator.Counts,
      outage: (node: String, pages: TrafficGenerator.Counts)?
    ) {
      self.total = total
      self.outage = outage
      let span = recent.first.flatMap { first in recent.last.map { first.at.duration(to: $0.at).inSeconds } } ?? 0
      pagesPerSecond = span > 0 ? Double(recent.count - 1) / span : 0
      median = recent.map(\.elapsed).sorted().dropFirst(recent.count / 2).first ?? .zero
      shares = ReviewsSeen.allCases.compactMap { kind in
        let count = sinceChange.count { $0.reviews == kind }
        return count > 0 ? (kind, (count * 100 + sinceChange.count / 2) / sinceChange.count) : nil
      }
    }
  }

  /// False where the nodes ran before the demo.
  let ownsNodes: Bool
  /// Empty while no node answers.
  let members: [MemberInfo]
  let roles: [RoleInfo]
  /// The page's URLs, those of live gateways first.
  var pages: [String] = []
  var processes: [DemoCluster.Child] = []
  /// nil until the page is served.
  var traffic: Traffic?
}
