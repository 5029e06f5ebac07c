import MeshObjects
import Primitives
import SnapshotModel

/// Changes of the registry, and addresses that others look up or allocate.
extension SnapshotCompiler {
  /// Takes a workload, new or changed.
  public mutating func put(_ workload: WorkloadRecord) { put(workload, key: workload.key) }

  mutating func put(_ workload: WorkloadRecord, key: String) {
    if discovery.namespaces.contains(workload.namespace) {
      discovery.forgetWorkload(key)
      take(workload, key: key)
    } else {
      discovery.exclude(workload)
      dropWorkload(key)
    }
  }

  mutating func take(_ workload: WorkloadRecord, key: String) {
    guard let earlier = pool.workloads.put(workload, key: key) else { return }
    for record in earlier { markServices(of: record) }
    markServices(of: workload)
    // Most changes are of health alone, which no service selects by.
    var old = earlier.first
    old?.health = workload.health
    if !pool.catalog.entries.isEmpty, old != workload { fronts.invalidate(workload: key) }
  }

  /// Forgets the workload called `<namespace>/<name>@<node>`.
  public mutating func removeWorkload(_ key: String) {
    if discovery.forgetWorkload(key) == nil { dropWorkload(key) }
  }

  mutating func dropWorkload(_ key: String) {
    guard let earlier = pool.workloads.remove(key) else { return }
    fronts.invalidate(workload: key)
    for record in earlier { markServices(of: record) }
  }

  /// Makes these all the workloads of this site.
  public mutating func replace(workloads new: [WorkloadRecord]) {
    // Each key is written once: it is what takes the time.
    let keys = new.map(\.key)
    let known =
      pool.workloads.entries.filter { $0.record.site == nil }.map(\.record.key) + pool.workloads.refused.keys.sorted()
      + discovery.workloads.filter { $0.value.site == nil }.keys.sorted()
    if !known.isEmpty {
      let stay = Set(keys)
      for key in known where !stay.contains(key) { removeWorkload(key) }
    }
    for index in keys.indices.sorted(by: { keys[$0] < keys[$1] }) { put(new[index], key: keys[index]) }
  }

  /// By team.
  public var quotaFactors: [String: Int] {
    Dictionary(
      uniqueKeysWithValues: settings.teams.map {
        ($0, TeamQuota(of: objects[ObjectKey(kind: .namespace, namespace: "", name: $0)]?.stored.object).factor)
      })
  }

  /// Names outside the mesh whose addresses are endpoints of what is compiled.
  public var namesToResolve: [String] { pool.namesToResolve }

  /// Those of the whole mesh, as compiled last: their keys are wanted before a workload that they are for is here.
  public var tokenRules: [TokenRule] { access.tokenRules }

  /// The services of the mesh that publish the keys of those rules.
  public var keyServers: [TokenRule.KeySource: [KeyServer]] { keys.servers }

  /// Takes the `jwks_uri` that issuers in the mesh have named.
  public mutating func use(keyLocations: [TokenRule.KeySource: HTTPURL]) { keys.locations = keyLocations }

  /// Takes the addresses of such names. One that is not known stands for itself: whoever connects looks it up.
  public mutating func use(names: [String: [String]]) { changedServices.formUnion(pool.use(names: names)) }

  /// Takes virtual addresses that were allocated since the last call, by host, and hosts that have lost theirs.
  public mutating func use(allocated: [String: String], freed: [String] = []) {
    definitions.use(allocated: allocated, freed: freed, pool.catalog)
    dns.changedHosts.formUnion(Array(allocated.keys) + freed)
    for host in Array(allocated.keys) + freed { sharedServices.invalidate(host: host, domain: settings.domain) }
  }

  mutating func markServices(of record: WorkloadRecord) {
    if let name = record.importedName {
      if let site = record.site { changedServices.insert(name.id(at: site.name)) }
      return changedServices.formUnion([name.id(in: ExportedService.domain), name.id(in: settings.domain)])
    }
    for name in record.serviceNames {
      changedServiceNames.insert(WorkloadStore.ServiceName(namespace: record.namespace, name: name))
    }
    if DefaultGatewayService.isBackend(record) { changedServiceNames.insert(DefaultGatewayService.name) }
    if pool.catalog.entries.isEmpty { return }
    for index in pool.catalog.services(of: record) { changedServices.insert(pool.catalog.entries[index].id) }
    changedServices.formUnion(pool.catalog.byMemberAddress[record.address] ?? [])
  }
}
