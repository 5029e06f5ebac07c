import Border
import Cluster
import FeatureSupport
import MeshActors
import Primitives
import Sites
import Synchronization

/// Writes into the log what a border has learnt about other sites: that they have joined, their addresses and their CAs.
actor SiteRecordWriter {
  /// Bounds the work that another site can cause by changing its advertisement without end.
  private static let pausePerEntry: Duration = .milliseconds(200)
  private static let entryTime: Duration = .seconds(5)

  nonisolated let observation: Mutex<BorderObservation> = Mutex(BorderObservation())
  private nonisolated let unwritten: Mutex<Set<DNSLabel>> = Mutex([])
  private let cluster: any ClusterAccess
  private let reconciler = Reconciler()
  private let changed: @Sendable () -> Void
  private let tell: @Sendable (Notice) -> Void
  private var records = SiteRecords()
  private var written: [DNSLabel: SiteTrust] = [:]
  private var isFrozen: Bool = false

  init(cluster: any ClusterAccess, written: @escaping @Sendable () -> Void, tell: @escaping @Sendable (Notice) -> Void) {
    self.cluster = cluster
    self.tell = tell
    changed = written
  }

  func run() async { await reconciler.run { await round() } }

  nonisolated func wake() { reconciler.wake() }

  /// Stops writing, because the successor process takes over.
  func freeze() { isFrozen = true }

  /// Whether the last write about the site has got no answer.
  nonisolated func isBehind(_ site: DNSLabel) -> Bool { unwritten.withLock { $0.contains(site) } }

  private func round() async -> Reconciler.Next {
    var next = Reconciler.Next.never
    for name in observation.withLock({ Array($0.sites.keys) }) where !isFrozen && !cluster.isWorker {
      _ = records.update(cluster.view.control)
      guard let record = records.records[name], let seen = observation.withLock({ $0.sites[name] }) else { continue }
      if seen.news?.trust == records.trust[name] { written[name] = seen.news?.trust }
      guard let change = SiteRecordUpkeep.change(of: record, seen: seen, written: written[name], records, cluster.secrets)
      else {
        if unwritten.withLock({ $0.remove(name) }) != nil { changed() }
        continue
      }
      let answer = try? await cluster.write(change, author: "the border \(cluster.local.name)", within: Self.entryTime)
      _ = records.update(cluster.view.control)
      if seen.news?.trust == records.trust[name] { written[name] = seen.news?.trust }
      if answer == nil { unwritten.withLock { _ = $0.insert(name) } }
      if answer == true, record.isInvited { tell(.good("site \(name) has joined")) }
      try? await Task.sleep(for: Self.pausePerEntry)
      changed()
      // A record may need a further entry, such as its CAs after its join.
      if answer != true { next = .retry() } else if next == .never { next = .after(.zero) }
    }
    return next
  }
}
