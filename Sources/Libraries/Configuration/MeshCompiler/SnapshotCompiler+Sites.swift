import MeshObjects
import Primitives
import SnapshotModel

/// Services that cross sites.
extension SnapshotCompiler {
  public mutating func use(site: DNSLabel) {
    let formerSite: DNSLabel? = exchange(&sharedServices.ownSite, with: site)
    if formerSite != site { sharedServices.invalidateAll() }
  }

  /// Replaces all imported services.
  ///
  /// - Parameter imports: in the order of the sites' names.
  public mutating func use(imports: [ImportedService]) {
    let byName: [SharedServices.Name: [ImportedService]] = Dictionary(grouping: imports) {
      SharedServices.Name(namespace: $0.service.namespace, name: $0.service.name)
    }
    for name in Set(byName.keys).union(sharedServices.imported.keys) where byName[name] != sharedServices.imported[name] {
      let records: [WorkloadRecord] = (byName[name] ?? []).flatMap(\.records)
      let before: [String] = (sharedServices.imported[name] ?? []).flatMap(\.records).map(\.key)
      for key in Set(before).subtracting(records.map(\.key)).sorted() { removeWorkload(key) }
      for record in records { put(record) }
      sharedServices.set(name, importedFrom: byName[name] ?? [])
    }
  }

  /// The exported services from the last compilation. An export without a service has no ports.
  public var exports: [ExportedService] {
    sharedServices.exported.map { name in
      var exported = ExportedService(namespace: name.namespace, name: name.name, ports: [], workloads: [])
      guard let entry = pool.catalog.index(of: name.id(in: settings.domain)).map({ pool.catalog.entries[$0] }),
        entry.isExportable
      else { return exported }
      exported.ports = entry.service.declaredPorts
      exported.workloads = pool.workloads.members(of: entry).compactMap { $0.record.exported(behind: entry) }
        .sorted { ($0.name, $0.node) < ($1.name, $1.node) }
      return exported
    }.sorted { ($0.namespace, $0.name) < ($1.namespace, $1.name) }
  }

  /// The exports in the order in which they get quota. The order depends only on the objects, so it survives a reload.
  public var exportsInTurn: [ExportedService] {
    let aged: [(created: UInt64, service: ExportedService)] = exports.map {
      (objects[ObjectKey(kind: .serviceExport, namespace: $0.namespace, name: $0.name)]?.stored.created ?? .max, $0)
    }
    return SharedLimit.exports.inTurn(
      aged.sorted { ($0.created, $0.service.id) < ($1.created, $1.service.id) }.map(\.service), teams: settings.teams,
      among: { objects[$0]?.stored.object }, owner: { ($0.namespace, $0.places) })
  }
}

extension ExportedService {
  /// The quota slots that this export takes. Each slot is about 1 KiB, so a larger export takes several.
  fileprivate var places: Int {
    var bytes: Int = id.utf8.count + ports.reduce(0) { $0 + 12 + $1.name.utf8.count }
    for workload in workloads {
      let texts: [String] = [workload.name, workload.node.string, workload.serviceAccount, workload.locality]
      bytes +=
        8 + 2 * ports.count + (texts + workload.labels.flatMap { [$0.key, $0.value] }).reduce(0) { $0 + 2 + $1.utf8.count }
    }
    return 1 + bytes / 1024
  }
}

extension WorkloadRecord {
  /// Returns nil unless a port is reachable through the node's mesh port, the only one that admits other sites.
  fileprivate func exported(behind entry: ServiceCatalog.Entry) -> ExportedService.Workload? {
    // The workload's port behind each service port, or 0 if other sites cannot reach one.
    let numbers: [UInt16] = entry.service.ports.indices.map { index in
      let port: Port? = EndpointCompiler.target(of: entry, port: index, in: self).map { ports[$0] }
      return port.flatMap { ownMeshListener(for: $0) == nil ? $0.port : nil } ?? 0
    }
    guard !isGateway, numbers.contains(where: { $0 != 0 }) else { return nil }
    return ExportedService.Workload(
      name: name, node: node, serviceAccount: serviceAccount, labels: exportedLabels, locality: locality.description,
      weight: weight,
      health: health(inService: entry.service.name), ports: numbers)
  }
}

extension ImportedService {
  fileprivate var records: [WorkloadRecord] {
    service.workloads.map { workload in
      let ports: [WorkloadRecord.Port] = zip(service.ports, workload.ports).filter { $1 != 0 }.map {
        WorkloadRecord.Port(name: $0.name, servicePort: $0.number, port: $1, protocol: $0.protocol)
      }
      var record = WorkloadRecord(
        node: workload.node, name: workload.name, namespace: service.namespace, service: service.name,
        serviceAccount: workload.serviceAccount, labels: workload.labels, address: "\(workload.node).\(site.name)",
        meshAddress: SiteRoute.dummyAddress, meshPort: 0, ports: ports, locality: Locality(parsing: workload.locality),
        weight: workload.weight, health: workload.health == .healthy && !site.isReachable ? .unreachable : workload.health)
      record.labels.merge(record.derivedLabels) { own, _ in own }
      record.labels[RemoteSite.label] = site.name.string
      record.site = site
      return record
    }
  }
}

extension WorkloadRecord {
  fileprivate var derivedLabels: [String: String] {
    let keys = [CanonicalLabels.nameKey, CanonicalLabels.revisionKey]
    let canonical = CanonicalLabels(of: name, labels.filter { !keys.contains($0.key) })
    return Dictionary(uniqueKeysWithValues: zip(keys, [canonical.name, canonical.revision]))
  }

  /// The labels to export. Those that the other site can derive are omitted, as they would count against its label limit.
  fileprivate var exportedLabels: [String: String] {
    let derived = derivedLabels
    return labels.filter { derived[$0.key] != $0.value }
  }
}
