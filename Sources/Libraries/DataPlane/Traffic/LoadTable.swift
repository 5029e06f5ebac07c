import Primitives
import SnapshotModel
import Synchronization

/// The runtime state of a snapshot's clusters, by index. Clusters and endpoints keep their state across snapshots, and an unused
/// cluster has no entry.
public struct LoadTable: Sendable {
  /// One cluster: its counts, and what is known of its hosts.
  public final class Entry: Sendable {
    let name: String
    public let load: CircuitBreakers
    let members: ClusterMembers

    fileprivate init(_ cluster: Cluster, _ load: CircuitBreakers, after old: ClusterMembers?, now: Instant) {
      name = cluster.name
      self.load = load
      members = ClusterMembers(cluster, after: old, load, now: now)
    }

    public var hasEjected: Bool { load.ejected.load(ordering: .relaxed) > 0 }

    /// The ejected endpoints of `cluster`, which must be the cluster of this entry.
    public func ejected(of cluster: Cluster) -> [Endpoint] {
      zip(members.of(cluster).hosts, cluster.endpoints).filter { $0.0.isEjected }.map(\.1)
    }
  }

  /// Shared by the tables of all snapshots in which the cluster is the same.
  private final class Cell: Sendable {
    let entry = AtomicLazyReference<Entry>()
    /// Set if the cluster changed before its first call: the cell that it had at first. A worker on an older table may still
    /// make that call, so this cell and all its successors share the `CircuitBreakers` in `origin.load`.
    let origin: Cell?
    private let load: AtomicLazyReference<CircuitBreakers> = AtomicLazyReference()

    init(_ known: Entry) {
      origin = nil
      _ = entry.storeIfNil(known)
    }

    init(afterUncalled old: Cell?) { origin = old?.origin ?? old }

    func makeEntry(of cluster: Cluster, now: Instant) -> Entry {
      let shared = (origin ?? self).load.storeIfNil(CircuitBreakers(now: now, interval: cluster.outlierDetection?.interval))
      return entry.storeIfNil(Entry(cluster, shared, after: nil, now: now))
    }
  }

  private let clusters: ClusterTable
  private var cells = ChunkedArray<Cell>()
  private let now: Instant
  /// Clusters that were looked at to make this table.
  public let clustersVisited: Int

  /// - Parameters:
  ///   - old: the table of the previous snapshot.
  ///   - changed: the sorted indices of the clusters that differ from that snapshot; nil if any may differ.
  public init(_ clusters: ClusterTable, after old: LoadTable? = nil, changed: [ClusterIndex]? = nil, now: Instant = .zero) {
    let visited = old == nil ? Array(clusters.indices) : changed ?? Array(clusters.indices)
    clustersVisited = visited.count
    self.clusters = clusters
    self.now = now
    if let old { cells = old.cells }
    var leftOver = LeftOver(cells, visited: visited, count: clusters.count)
    while cells.count > clusters.count { cells.removeLast() }
    // Match clusters at unchanged indices first: names can repeat, as different clients of a destination may have different
    // rules.
    let entriesAtSameIndex = visited.map { index in leftOver.isEmpty ? nil : leftOver.take(index, clusters.name(index)) }
    for (place, index) in visited.enumerated() {
      let name = clusters.name(index)
      let entry = entriesAtSameIndex[place] ?? (leftOver.isEmpty ? nil : leftOver.take(name))
      let cell =
        entry.map { Cell(Entry(clusters[index], $0.load, after: $0.members, now: now)) }
        ?? Self.uncalled(clusters.ifInUse(index), after: old?.cell(at: index, named: name), now: now)
      if index < cells.count { cells.replace(at: index, with: cell) } else { cells.append(cell) }
    }
  }

  public init(_ clusters: [Cluster] = [], after old: LoadTable? = nil, changed: [ClusterIndex]? = nil, now: Instant = .zero) {
    self.init(ClusterTable(clusters), after: old, changed: changed, now: now)
  }

  private static func uncalled(_ cluster: Cluster?, after old: Cell?, now: Instant) -> Cell {
    let cell = Cell(afterUncalled: old)
    // Slow start counts from an endpoint's arrival, whether its cluster is called or not.
    if let cluster, cluster.loadBalancer.warmup != nil { _ = cell.makeEntry(of: cluster, now: now) }
    return cell
  }

  private func cell(at index: ClusterIndex, named name: String) -> Cell? {
    index < cells.count && clusters.name(index) == name ? cells[index] : nil
  }

  public var count: Int { cells.count }

  /// The entry of a cluster, made now if there was none.
  ///
  /// - Parameter cluster: the one at this index.
  public func entry(_ index: ClusterIndex, of cluster: @autoclosure () -> Cluster) -> Entry {
    let cell = cells[index]
    return cell.entry.load() ?? cell.makeEntry(of: cluster(), now: now)
  }

  /// The entry of a cluster; nil if the cluster has never been used.
  public func known(_ index: ClusterIndex) -> Entry? { cells.indices.contains(index) ? cells[index].entry.load() : nil }

  /// The previous table's entries whose clusters have changed, moved or been removed.
  private struct LeftOver {
    private var byIndex: [ClusterIndex: Entry] = [:]
    private var byName: [String: [ClusterIndex]] = [:]

    init(_ cells: ChunkedArray<Cell>, visited: [ClusterIndex], count: Int) {
      if cells.isEmpty { return }
      let gone = count < cells.count ? Array(count..<cells.count) : []
      for index in visited.filter({ $0 < min(count, cells.count) }) + gone {
        guard let entry = cells[index].entry.load() else { continue }
        byIndex[index] = entry
        byName[entry.name, default: []].append(index)
      }
    }

    var isEmpty: Bool { byIndex.isEmpty }

    /// Takes the entry at exactly this index, if it has this name.
    mutating func take(_ index: ClusterIndex, _ name: String) -> Entry? {
      guard let entry = byIndex[index], entry.name == name, let place = byName[name]?.firstIndex(of: index) else { return nil }
      byName[name]?.remove(at: place)
      byIndex[index] = nil
      return entry
    }

    mutating func take(_ name: String) -> Entry? {
      guard byName[name]?.isEmpty == false, let index = byName[name]?.removeFirst() else { return nil }
      return byIndex.removeValue(forKey: index)
    }
  }
}

/// A cluster's hosts and consistent-hash table, built on first use, since most clusters of a large mesh are never used.
final class ClusterMembers: Sendable {
  struct Made: Sendable {
    /// In the order of `Cluster.endpoints`.
    let hosts: [SharedHost]
    let hashing: HashTable?
  }

  private let made: Mutex<Made?>
  private let outliers: OutlierPolicy?

  init(_ cluster: Cluster, after old: ClusterMembers?, _ load: CircuitBreakers, now: Instant) {
    let before = old?.made.withLock { $0 }
    outliers = cluster.outlierDetection
    if let old, old.outliers != outliers {
      load.restartOutlierDetection(before?.hosts ?? [], interval: outliers?.interval, at: now)
    }
    // Slow start counts from an endpoint's arrival, whether its cluster is used or not.
    guard before != nil || cluster.loadBalancer.warmup != nil else {
      made = Mutex(nil)
      return
    }
    let hosts = Self.hosts(cluster, after: before?.hosts, now: now)
    for (host, endpoint) in zip(hosts, cluster.endpoints) {
      let isEligibleAgain: Bool = host.adopt(endpoint.health, at: now)
      if isEligibleAgain { load.changed() }
    }
    if before != nil { load.recountEjections(hosts) }
    made = Mutex(Made(hosts: hosts, hashing: HashTable.of(cluster, after: before?.hashing)))
  }

  var isMade: Bool { made.withLock { $0 != nil } }

  /// The hosts and hash table of `cluster`, which must be the cluster that was passed to `init`.
  func of(_ cluster: Cluster) -> Made {
    made.withLock { made in
      if let made { return made }
      let built = Made(hosts: Self.hosts(cluster, after: nil, now: .zero), hashing: HashTable.of(cluster, after: nil))
      made = built
      return built
    }
  }

  private static func hosts(_ cluster: Cluster, after old: [SharedHost]?, now: Instant) -> [SharedHost] {
    guard let old else { return cluster.endpoints.map { SharedHost($0, warmsSince: nil) } }
    if cluster.endpoints.elementsEqual(old, by: { $0.key == $1.key }) { return old }
    let known = Dictionary(old.map { ($0.key, $0) }) { first, _ in first }
    // A cluster's first endpoints skip slow start, since no others could carry the load meanwhile.
    let warmsSince = old.isEmpty ? nil : now
    return cluster.endpoints.map { known[$0.key] ?? SharedHost($0, warmsSince: warmsSince) }
  }
}
