import SnapshotModel

/// Tracks the services that share a workload with another service.
///
/// If two services select the same workload, the receiving node cannot tell which service was called, so the calling node must
/// name the service. This type finds the services for which that is necessary. It compares workloads rather than selectors,
/// because two selectors without a common label can still match one workload. After a change, it examines only the affected
/// workloads.
struct WorkloadFronts {
  /// Indices into the catalog's entries.
  private(set) var sharing: Set<Int> = []
  /// The running total of workloads examined.
  private(set) var visited = 0
  /// The services of each workload that has several, by its key.
  private var byWorkload: [String: Set<ServiceID>] = [:]
  /// For each service, the number of workloads that it shares with other services.
  private var counts: [ServiceID: Int] = [:]
  private var staleWorkloads: Set<String> = []
  private var staleIndices: Set<Int> = []

  /// Marks a workload that was added, removed or changed as stale.
  mutating func invalidate(workload key: String) { staleWorkloads.insert(key) }

  /// Takes note of changed services.
  ///
  /// - Parameter isFirst: the catalog had no service before.
  mutating func invalidate(_ changes: ServiceCatalog.Changes, isFirst: Bool, _ catalog: ServiceCatalog, _ store: WorkloadStore)
  {
    staleIndices.formUnion(changes.indices)
    var seen: Set<ObjectIdentifier> = []
    for versions in Dictionary(grouping: changes.entries, by: \.id).values {
      for workload in Self.workloads(concernedBy: versions, catalog, store) {
        // On the first pass all services are new, so a workload seen only once has only one service.
        if isFirst, seen.insert(ObjectIdentifier(workload)).inserted { continue }
        staleWorkloads.insert(workload.record.key)
      }
    }
  }

  /// Brings `sharing` up to date.
  mutating func settle(_ catalog: ServiceCatalog, _ store: WorkloadStore) {
    for key in staleWorkloads {
      let old = byWorkload[key] ?? []
      let new = store.record(key).map { Self.sharedServices(of: $0, catalog) } ?? []
      if old == new { continue }
      byWorkload[key] = new.isEmpty ? nil : new
      for id in old.symmetricDifference(new) {
        let count = counts[id, default: 0] + (new.contains(id) ? 1 : -1)
        counts[id] = count == 0 ? nil : count
        if let index = catalog.index(of: id) { staleIndices.insert(index) }
      }
    }
    for index in staleIndices {
      let isSharing = index < catalog.entries.count && counts[catalog.entries[index].id] != nil
      // Write only on a change, because snapshots share the set and a write would copy it.
      if isSharing != sharing.contains(index) { sharing.formSymmetricDifference([index]) }
    }
    visited += staleWorkloads.count
    staleWorkloads = []
    staleIndices = []
  }

  /// Empty if the workload has only one service, or is a node's gateway, which is called directly without a service name.
  private static func sharedServices(of record: WorkloadRecord, _ catalog: ServiceCatalog) -> Set<ServiceID> {
    if record.isNodeGateway || record.site != nil { return [] }
    let selecting = catalog.services(of: record)
    let all = Set(selecting + catalog.writtenFronts(of: record, selectedBy: selecting).map(\.service))
    return all.count > 1 ? Set(all.map { catalog.entries[$0].id }) : []
  }

  /// Returns the workloads whose services may differ after a change to one service.
  ///
  /// - Parameter versions: that service's entries before and after the change, or a single entry if it was added or removed.
  private static func workloads(concernedBy versions: [ServiceCatalog.Entry], _ catalog: ServiceCatalog, _ store: WorkloadStore)
    -> [WorkloadStore.Entry]
  {
    let selectsAlike = versions.count == 2 && versions[0].selectsAlike(versions[1])
    let selecting = selectsAlike ? [] : versions
    // If the selection is unchanged, only the configured endpoints that were added or removed matter.
    var routes: Set<WrittenRoute> = []
    for version in versions {
      if selectsAlike { routes.formSymmetricDifference(version.writtenRoutes) } else { routes.formUnion(version.writtenRoutes) }
    }
    var addresses = Set(routes.map(\.target.address))
    // An endpoint's address may be the host of another service, whose workloads are then concerned too.
    let named = addresses.flatMap { catalog.byHost[$0] ?? [] }.map { catalog.entries[$0] }.filter(\.selectsWorkloads)
    addresses.formUnion(named.flatMap(\.memberAddresses))
    return (selecting + named).flatMap { store.membersWithCanary(of: $0) } + addresses.flatMap { store.entries(at: $0) }
  }
}

extension ServiceCatalog.Entry {
  /// Whether both select the same ports of the same workloads.
  fileprivate func selectsAlike(_ other: ServiceCatalog.Entry) -> Bool {
    guard service.origin == other.service.origin, selectsWorkloads == other.selectsWorkloads else { return false }
    guard release?.primary == other.release?.primary, release?.candidate == other.release?.candidate else { return false }
    return selector == other.selector && service.ports == other.service.ports && targets == other.targets
  }
}
