import FeatureSupport
import Primitives
import Sites
import SnapshotModel
import Telemetry

/// The metrics of the sites that have joined. Guests come and go, and have none.
enum SiteMetrics {
  static func families(_ all: [SiteView], atMilliseconds now: UInt64) -> [MetricFamily] {
    let sites: [SiteView] = all.filter { !$0.record.isInvited && $0.record.relation != .guest }
    guard !sites.isEmpty else { return [] }
    func gauge(_ name: String, _ help: String, _ value: (SiteView) -> Double?) -> MetricFamily {
      .gauge(name, help, ["site"], sites.compactMap { site in value(site).map { ([site.record.name.string], $0) } })
    }
    return [
      gauge("mesh_site_borders", "Live borders of this site that reach the other.") { Double($0.ways.count) },
      gauge("mesh_site_news_age_seconds", "Since the site was last heard; 0 while it is connected.") {
        $0.newsAge(atMilliseconds: now)?.inSeconds
      },
      gauge("mesh_site_round_trip_seconds", "Between the borders.") {
        $0.status.isConnected ? Double($0.status.roundTrip) / 1000 : nil
      },
      gauge("mesh_site_imported_services", "Services that the site exports to this one.") { Double($0.services.count) },
    ]
  }
}
