import Primitives
import Sites
import SnapshotModel
import Telemetry

/// The metrics of the sites that have joined. Guests come and go, and have none.
enum SiteMetrics {
  static func families(_ all: [SiteView], atMilliseconds now: UInt64) -> [MetricFamily] {
    let sites: [SiteView] = all.filter { !$0.record.isInvited && $0.record.relation != .guest }
    guard !sites.isEmpty else { return [] }
    func gauge(_ metric: Metric.Key, _ value: (SiteView) -> Double?) -> MetricFamily {
      MetricFamily(metric, sites.compactMap { site in value(site).map { ([site.record.name.string], $0) } })
    }
    return [
      gauge(\.meshSiteBorders) { Double($0.ways.count) },
      gauge(\.meshSiteNewsAgeSeconds) {
        $0.newsAge(atMilliseconds: now)?.inSeconds
      },
      gauge(\.meshSiteRoundTripSeconds) {
        $0.status.isConnected ? Double($0.status.roundTrip) / 1000 : nil
      },
      gauge(\.meshSiteImportedServices) { Double($0.services.count) },
    ]
  }
}
