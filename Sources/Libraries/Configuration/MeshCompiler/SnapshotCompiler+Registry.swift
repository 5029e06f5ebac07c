import MeshObjects
import Primitives
import SnapshotModel

/// Applies registry changes, DNS results and virtual IP allocations.
extension SnapshotCompiler {
  /// Adds or updates a workload.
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
    // Most updates change only the workload's health, which does not affect which services select it.
    var old = earlier.first
    old?.health = workload.health
    if !pool.catalog.entries.isEmpty, old != workload { fronts.invalidate(workload: key) }
  }

  /// Forgets the workload called `<namespace>/<name>@<node>`.
  public mutating func removeWorkload(_ key: String) {
    let wasExcluded: Bool = discovery.forgetWorkload(key) != nil
    if !wasExcluded { dropWorkload(key) }
  }

  mutating func dropWorkload(_ key: String) {
    guard let earlier = pool.workloads.remove(key) else { return }
    fronts.invalidate(workload: key)
    for record in earlier { markServices(of: record) }
  }

  /// Replaces all workloads of this site.
  public mutating func replace(workloads new: [WorkloadRecord]) {
    // Build each key only once, because that is the expensive part.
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

  /// The quota multiplier of each team's namespace.
  public var quotaFactors: [String: Int] {
    Dictionary(
      uniqueKeysWithValues: settings.teams.map {
        ($0, TeamQuota(of: objects[ObjectKey(kind: .namespace, namespace: "", name: $0)]?.stored.object).factor)
      })
  }

  /// The external DNS names that must be resolved to supply cluster endpoints.
  public var namesToResolve: [String] { pool.namesToResolve }

  /// The JWT rules of the whole mesh from the last compilation, so that their keys are fetched before a workload needs them.
  public var tokenRules: [TokenRule] { access.tokenRules }

  /// The mesh services that serve the JWKS for `tokenRules`.
  public var keyServers: [TokenRule.KeySource: [KeyServer]] { keys.servers }

  /// Sets the `jwks_uri` values discovered from issuers that run in the mesh.
  public mutating func use(keyLocations: [TokenRule.KeySource: HTTPURL]) { keys.locations = keyLocations }

  /// Sets the DNS results for `namesToResolve`. An unresolved name stays a name, and is resolved when connecting.
  public mutating func use(names: [String: [String]]) { changedServices.formUnion(pool.use(names: names)) }

  /// Applies the virtual IPs that were allocated or freed since the last call, by host.
  public mutating func use(allocated: [String: String], freed: [String] = []) {
    definitions.use(allocated: allocated, freed: freed, pool.catalog)
    dns.changedHosts.formUnion(Array(allocated.keys) + freed)
    for name in Array(allocated.keys) + freed {
      sharedServices.invalidate(host: PortRecord(name: name)?.host ?? name, domain: settings.domain)
    }
  }

  /// Marks as changed the services that this workload implies or is an endpoint of.
  mutating func markServices(of record: WorkloadRecord) {
    if let name = record.importedName {
      if let site = record.site { changedServices.insert(name.id(at: site.name)) }
      changedServices.formUnion([name.id(in: ExportedService.domain), name.id(in: settings.domain)])
      return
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
