import AdminProtocol
import Cluster
import Consensus
import Primitives
import Sites
import SnapshotModel

// What commands and the dashboard read about sites.
extension LocalSites {
  package var served: [SiteView] { current.sorted }

  package func names(in control: ControlState) -> [DNSLabel] { SiteRecords(control).records.keys.sorted() }

  package func info(of cluster: ClusterRuntime, exporting exports: [ExportedService], atMilliseconds now: UInt64) -> SitesInfo {
    let siteSnapshot: SiteSnapshot = current
    return SitesInfo(
      site: cluster.siteName.string, trustDomain: cluster.workloadDomains.current,
      borders: siteSnapshot.borders.sorted { $0.key < $1.key }.map {
        SitesInfo.Border(node: $0.string, address: $1.status.address?.description, isLive: $1.isLive)
      }, exports: exports.map { Self.info($0, isReachable: true) }, sites: siteSnapshot.sorted.map { Self.info($0, at: now) },
      problems: siteSnapshot.problems(atMilliseconds: now))
  }

  private static func info(_ site: SiteView, at now: UInt64) -> SitesInfo.Site {
    SitesInfo.Site(
      name: site.record.name.string, relation: "\(site.record.relation)", trustDomain: site.record.trustDomain,
      state: site.state(atMilliseconds: now).rawValue,
      roundTripMilliseconds: site.status.isConnected ? site.status.roundTrip : nil,
      newsAgeSeconds: site.newsAge(atMilliseconds: now)?.inSeconds, via: site.ways.map(\.string).sorted(),
      addresses: site.record.addresses.map(\.description),
      imports: site.services.map { info($0, isReachable: site.status.isConnected) })
  }

  private static func info(_ service: ExportedService, isReachable: Bool) -> SitesInfo.Service {
    SitesInfo.Service(name: service.id, healthy: isReachable ? service.healthyCount : 0, workloads: service.workloads.count)
  }
}
