import Cluster
import Consensus
import Membership
import MeshActors
import MeshCompiler
import Primitives
import Proxy
import Sites
import Synchronization

/// Builds this node's snapshot of other sites from the Raft log's records and the borders' registry entries.
struct SiteFeed: SnapshotInput {
  private let sites: LocalSites
  private let cluster: DNSLabel
  private let isBorder: Bool
  private var current = SiteSnapshot()
  private let local: NodeName
  private let clock: WallClock
  private var siteBundles = SiteBundles()
  /// The borders' registry entries, keyed by border, site and name.
  private var entries: [NodeName: [String: [String: BorderEntry]]] = [:]
  /// The names of the sites whose `SiteView` has to be built again.
  private var stale: Set<String> = []
  /// The registry's `changeMark` at the last reading.
  private var mark: UInt64?

  init(_ local: ClusterLocal, isBorder: Bool, clock: WallClock, for sites: LocalSites) {
    self.local = local.name
    cluster = local.cluster
    self.isBorder = isBorder
    self.clock = clock
    self.sites = sites
  }

  mutating func prepare(_ round: inout SnapshotRound, _ compiler: inout SnapshotCompiler) {
    compiler.use(site: SiteName.of(cluster, in: round.control))
    let old: [DNSLabel: SiteRecord] = current.ledger.records
    guard current.ledger.update(round.control) else { return }
    siteBundles.update(current.ledger)
    stale.formUnion(
      Set(old.keys).union(current.ledger.records.keys).filter { old[$0] != current.ledger.records[$0] }.map(\.string))
    round.contexts.sites = siteBundles.bundles
  }

  mutating func follow(_ view: ClusterView, _ control: ControlState, _ compiler: inout SnapshotCompiler) -> Bool {
    read(view.registry)
    if entries.isEmpty, stale.isEmpty { return false }
    var borders: [NodeName: SiteSnapshot.Border] = [:]
    // Only control nodes count as borders, or a worker node could draw the calls for any other site's service to itself.
    for (node, sites) in entries where control.trust.nodes.contains(node) && !control.rights.isWorker(node) {
      let statusKey: BorderEntry.Key = .border
      guard case .border(let status)? = sites[statusKey.site]?[statusKey.name] else { continue }
      borders[node] = SiteSnapshot.Border(status: status, isLive: view.member(node)?.state.isLive == true)
    }
    var hasChanged: Bool = borders != current.borders
    if hasChanged { stale.formUnion(current.ledger.records.keys.map(\.string)) }
    current.borders = borders
    for name in stale.compactMap({ try? DNSLabel($0) }) {
      let site: SiteView? = current.ledger.records[name].map {
        SiteView($0, reports(of: name), after: current.sites[name], atMilliseconds: clock.milliseconds())
      }
      hasChanged = hasChanged || site != current.sites[name]
      current.sites[name] = site
    }
    stale = []
    if hasChanged { compiler.use(imports: current.sorted.flatMap(\.imports)) }
    return hasChanged
  }

  func complete(_ state: inout ProxyState, _ round: SnapshotRound, _ compiler: SnapshotCompiler) {
    var siteSnapshot = current
    siteSnapshot.trustDomain = round.domains.current
    if isBorder {
      siteSnapshot.exports = compiler.exportsInTurn
      siteSnapshot.takenDomains = round.contexts.takenDomains
    }
    state.identities.foreign = sites.foreignDomains(round.contexts.foreign, siteSnapshot)
    sites.compiled.withLock { $0 = siteSnapshot }
  }

  /// Returns the borders' reports on a site. Each node orders them differently, which spreads the nodes over the borders.
  private func reports(of site: DNSLabel) -> [SiteView.Report] {
    current.borders.sorted { FNV1a.hash("\($0.key)/\(local)/".utf8) < FNV1a.hash("\($1.key)/\(local)/".utf8) }.map {
      node, border in
      SiteView.Report(
        of: node, isLive: border.isLive, entries: (entries[node]?[site.string] ?? [:]).sorted { $0.key < $1.key }.map(\.value))
    }
  }

  /// Updates `entries` from the registry's changes, or reads them all anew if the registry cannot tell what has changed.
  private mutating func read(_ registry: Registry) {
    let changed: Set<RegistryKey>? = mark.flatMap(registry.keysChanged(since:))
    mark = registry.changeMark
    if changed == nil {
      stale.formUnion(entries.values.flatMap(\.keys))
      entries = [:]
    }
    for key in changed.map(Array.init) ?? registry.keys(of: .border) where key.kind == .border {
      var entry: BorderEntry?
      if case .opaque(let body)? = registry.entry(key)?.content {
        entry = try? BorderEntry(decoding: body, at: BorderEntry.Key(site: key.namespace, name: key.name))
      }
      entries[key.owner, default: [:]][key.namespace, default: [:]][key.name] = entry
      if entries[key.owner]?[key.namespace]?.isEmpty == true { entries[key.owner]?[key.namespace] = nil }
      stale.insert(key.namespace)
    }
  }
}
