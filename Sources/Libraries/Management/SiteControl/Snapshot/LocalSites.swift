import Border
import Cluster
import Glibc
import MeshActors
import MeshCompiler
import Networking
import Primitives
import Proxy
import Sites
import SnapshotModel
import Synchronization

/// The state of other sites in the snapshot that this node serves.
struct SiteSnapshot: Sendable {
  struct Border: Sendable, Equatable {
    let status: BorderStatus
    let isLive: Bool
  }

  var ledger = SiteRecords()
  /// The borders of this site.
  var borders: [NodeName: Border] = [:]
  var sites: [DNSLabel: SiteView] = [:]
  /// The services that this site exports. Only a border fills them in.
  var exports: [ExportedService] = []
  var trustDomain: String = ""
  /// The trust domains that a new site cannot have; see `DomainRule`.
  var takenDomains: Set<String> = []

  var sorted: [SiteView] { sites.sorted { $0.key < $1.key }.map(\.value) }

  /// The sites with which this one shares a key.
  var joined: [DNSLabel] { ledger.records.values.filter { !$0.isInvited }.map(\.name) }

  /// The addresses of this site's live borders that listen.
  var addresses: [BorderAddress] {
    let all: Set<BorderAddress> = Set(borders.values.filter(\.isLive).compactMap(\.status.address))
    return Array(all.sorted { $0.description < $1.description }.prefix(SiteLimits.addressesMax))
  }

  func problems(atMilliseconds now: UInt64) -> [String] {
    borders.filter { $1.isLive && !$1.status.problem.isEmpty }.map { "the border \($0): \($1.status.problem)" }.sorted()
      + sorted.flatMap { $0.problems(atMilliseconds: now) }
  }
}

/// The state shared by the snapshot publisher, the proxy threads and the `SiteController`, so none waits for another.
package final class LocalSites: SiteCrossing, SnapshotSubscriber {
  let changes = Wakeup()
  let runtime: Mutex<BorderRuntime?> = Mutex(nil)
  /// The sites of the newest snapshot, which become `current` once the proxy threads serve it.
  let compiled: Mutex<SiteSnapshot> = Mutex(SiteSnapshot())
  private let stored: Mutex<SiteSnapshot> = Mutex(SiteSnapshot())

  var current: SiteSnapshot { stored.withLock { $0 } }

  package init() {}

  /// Makes the input that fills this object, for the node's list of snapshot inputs.
  package func feed(for local: ClusterLocal, isBorder: Bool, clock: WallClock) -> any SnapshotInput {
    SiteFeed(local, isBorder: isBorder, clock: clock, for: self)
  }

  package func didAnnounce(_ round: SnapshotRound, _ compiler: SnapshotCompiler) {
    let siteSnapshot = compiled.withLock { $0 }
    stored.withLock { $0 = siteSnapshot }
    if !siteSnapshot.sites.isEmpty || runtime.withLock({ $0 != nil }) { changes.signal() }
  }

  /// - Parameter trust: the foreign trust bundles, keyed by trust domain.
  func foreignDomains(_ trust: [String: TrustBundle], _ siteSnapshot: SiteSnapshot) -> ForeignDomains? {
    if trust.isEmpty { return nil }
    let names: [(String, DNSLabel)] = siteSnapshot.sites.compactMap { name, site in site.record.trustDomain.map { ($0, name) } }
    // A border that is reloading is still used as a last resort.
    let paths: [DNSLabel: SitePaths] = siteSnapshot.sites.mapValues {
      SitePaths(
        number: $0.status.paths, borders: $0.ways.isEmpty ? siteSnapshot.borders.keys.sorted() : $0.ways,
        nodes: $0.reachableNodes)
    }
    return ForeignDomains(trust: trust, siteNames: Dictionary(names) { $1 }, paths: paths, crossing: self)
  }

  package func carry(_ descriptor: Int32, to route: SiteRoute, via borders: [NodeName]) {
    if let runtime = runtime.withLock({ $0 }) { runtime.carry(descriptor, to: route, via: borders) } else { close(descriptor) }
  }

  package func serveNode(_ descriptor: Int32) {
    if let runtime = runtime.withLock({ $0 }) { runtime.serveNode(descriptor) } else { close(descriptor) }
  }
}
