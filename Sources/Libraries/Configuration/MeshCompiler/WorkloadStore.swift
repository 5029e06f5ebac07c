import MeshObjects
import Primitives
import SnapshotModel

/// The registry's workloads, each with precomputed data that every snapshot needs.
struct WorkloadStore {
  final class Entry: Sendable {
    let record: WorkloadRecord
    let identity: SPIFFEID
    /// The endpoint location for each of the record's ports, in order. Empty for a node's gateway.
    let places: [Endpoint.Place]
    /// The endpoint location for all undeclared ports, if they are reachable.
    let otherPorts: Endpoint.Place?
    /// Set for a gateway that this node can call.
    let gateway: (address: String, index: WorkloadIndex)?

    init(_ record: WorkloadRecord, _ identity: SPIFFEID, at address: String, index: WorkloadIndex, isLocal: Bool) {
      self.record = record
      self.identity = identity
      gateway = record.isGateway ? record.gatewayAddress(isLocal: isLocal).map { ($0, index) } : nil
      func place(_ port: WorkloadRecord.Port) -> Endpoint.Place {
        // A workload that terminates mutual TLS itself is called at its own listener instead of its node's mesh port.
        let ownListener = record.site == nil ? record.ownMeshListener(for: port) : nil
        var mesh = Endpoint.MeshRoute(
          address: ownListener?.address ?? record.meshAddress, port: ownListener?.port ?? record.meshPort,
          serverName: Endpoint.MeshRoute.serverName(port: port.port, workload: record.name, namespace: record.namespace),
          identity: identity)
        mesh.site = record.site.map { SiteRoute(site: $0.name, node: record.node, serverName: mesh.serverName) }
        mesh.isOfNode = ownListener == nil && record.site == nil
        mesh.isLegacyHTTP = LegacyHTTP.isSet(in: record.labels)
        return Endpoint.Place(
          key: record.endpointKey(port: port.port), address: address,
          port: port.port, workload: index, isLocal: isLocal && ownListener == nil, mesh: mesh, locality: record.locality)
      }
      places = (record.isNodeGateway ? [] : record.ports).map(place)
      let hasOtherPorts = record.site == nil && OtherPorts.areReached(byLabels: record.labels)
      otherPorts =
        hasOtherPorts ? place(WorkloadRecord.Port(name: "", servicePort: nil, port: OtherPorts.number, protocol: .auto)) : nil
    }
  }

  struct ServiceName: Hashable {
    let namespace: String
    let name: String
  }
  struct LabelValue: Hashable {
    let namespace: String
    let key: String
    let value: String
  }

  /// By `WorkloadIndex`.
  private(set) var entries: [Entry] = []
  private(set) var table = WorkloadTable()
  /// Workloads of this node, by key.
  private(set) var local: [String: WorkloadIndex] = [:]
  /// Workloads that are left out and why, by key.
  private(set) var refused: [String: (record: WorkloadRecord, why: Finding)] = [:]
  private var byService: [ServiceName: [WorkloadIndex]] = [:]
  /// Workloads imported from other sites. They are indexed only here, so local selectors never match them.
  private var byImport: [ServiceName: [WorkloadIndex]] = [:]
  private var byLabel: [LabelValue: [WorkloadIndex]] = [:]
  private var byAddress: [String: [WorkloadIndex]] = [:]
  /// Interned values, since the replicas of a workload share their labels and service account.
  private var labels: [[String: String]: [String: String]] = [:]
  private var identities: [String: SPIFFEID] = [:]
  @Shared private var settings: MeshSettings

  /// The most interned label maps and identities. Beyond this, the tables are cleared.
  private static let sharedValues = 8_192

  init(settings: MeshSettings) { self.settings = settings }

  func record(_ key: String) -> WorkloadRecord? { table.index(ofKey: Array(key.utf8)).map { entries[$0].record } }

  func indices(named name: ServiceName) -> [WorkloadIndex] { byService[name] ?? [] }

  /// Workloads with all of the labels; none for an empty selector. The rarest label narrows the search.
  func indices(in namespace: String, selector: [String: String]) -> [WorkloadIndex] {
    let lists = selector.map { byLabel[LabelValue(namespace: namespace, key: $0.key, value: $0.value)] ?? [] }
    guard let shortest = lists.min(by: { $0.count < $1.count }) else { return [] }
    return shortest.filter { Labels.match(selector, entries[$0].record.labels) }
  }

  /// Returns the workloads that listen on an address, sorted by key. If there are several, the first takes precedence.
  func entries(at address: String) -> [Entry] {
    (byAddress[address] ?? []).map { entries[$0] }.sorted { $0.record.key < $1.record.key }
  }

  /// Returns a service's workloads in index order. Canary workloads are excluded, as only a traffic split may reach them.
  func members(of entry: ServiceCatalog.Entry) -> [Entry] {
    let all = membersWithCanary(of: entry)
    guard let release = entry.release else { return all }
    return all.filter { release.side(of: $0.record, behind: entry.service.name) == .primary }
  }

  func membersWithCanary(of entry: ServiceCatalog.Entry) -> [Entry] {
    let service = entry.service
    var selected = indices(in: service.namespace, selector: entry.selector)
    if let release = entry.release {
      selected = Set(selected + indices(in: service.namespace, selector: release.candidate)).sorted()
    }
    guard service.origin != .serviceEntry else { return selected.sorted().map { entries[$0] } }
    let named = indices(named: ServiceName(namespace: service.namespace, name: service.name)).filter {
      EndpointCompiler.selects(entry, entries[$0].record)
    }
    let found = if selected.isEmpty { named } else if named.isEmpty { selected } else { Set(named + selected).sorted() }
    return found.map { entries[$0] }
  }

  /// The workloads of other sites behind a service.
  func importedMembers(of entry: ServiceCatalog.Entry) -> [Entry] {
    guard !byImport.isEmpty, entry.selectsWorkloads, let found = entry.registeredName.flatMap({ byImport[$0] }),
      entry.span != nil || settings.clusterLocalHosts.spansSites(entry.service.host)
    else { return [] }
    guard let site = entry.span?.onlySite else { return found.map { entries[$0] } }
    return found.map { entries[$0] }.filter { $0.record.site?.name == site }
  }

  // MARK: Changing

  /// Updates the mesh settings, which determine local applications' addresses and the trust domain.
  mutating func use(_ settings: MeshSettings) {
    if settings.trustDomain != self.settings.trustDomain {
      let records: [WorkloadRecord] = entries.map(\.record) + refused.values.map(\.record)
      self = WorkloadStore(settings: settings)
      for record in records { _ = put(record, key: record.key) }
    }
    self.settings = settings
    for index in local.values {
      let entry = entries[index]
      entries[index] = Entry(
        entry.record, entry.identity, at: settings.applicationAddress(of: entry.record), index: index, isLocal: true)
    }
  }

  /// Adds or updates a workload. Returns the records that were replaced or moved, or nil if nothing changed.
  mutating func put(_ record: WorkloadRecord, key: String) -> [WorkloadRecord]? {
    let known = table.index(ofKey: Array(key.utf8))
    if let known, entries[known].record == record { return nil }
    guard let identity = identity(of: record, key) else {
      // Remove the workload's earlier version, but keep the refusal that was just recorded, which `remove` clears.
      let refusal = refused[key]
      let removed: [WorkloadRecord] = remove(key) ?? []
      refused[key] = refusal
      return removed
    }
    if !refused.isEmpty { refused[key] = nil }
    var record = record
    record.labels = shared(record.labels)
    let isLocal = settings.isLocal(record)
    let index = known ?? entries.count
    let entry = Entry(
      record, identity, at: settings.applicationAddress(of: record), index: index, isLocal: isLocal)
    let facts = WorkloadFacts(record, identity, principal: principal(identity, like: known))
    defer { if isLocal { local[key] = index } }
    if let known {
      let old = entries[known].record
      removeFromIndexes(old, known)
      entries[known] = entry
      table.replace(at: known, with: facts)
      addToIndexes(record, known)
      return [old]
    }
    entries.append(entry)
    table.append(facts)
    addToIndexes(record, index)
    return []
  }

  /// Removes a workload. Returns its record and that of the one that took its index; nil when it is not known.
  mutating func remove(_ key: String) -> [WorkloadRecord]? {
    refused[key] = nil
    guard let index = table.index(ofKey: Array(key.utf8)) else { return nil }
    let gone = entries[index].record
    removeFromIndexes(gone, index)
    local[key] = nil
    let last = entries.count - 1
    table.remove(at: index)
    guard index != last else {
      entries.removeLast()
      return [gone]
    }
    let moved = entries.removeLast()
    removeFromIndexes(moved.record, last)
    addToIndexes(moved.record, index)
    let isLocal = settings.isLocal(moved.record)
    if isLocal { local[moved.record.key] = index }
    entries[index] = Entry(
      moved.record, moved.identity, at: settings.applicationAddress(of: moved.record), index: index, isLocal: isLocal)
    return [gone, moved.record]
  }

  private mutating func addToIndexes(_ record: WorkloadRecord, _ index: WorkloadIndex) {
    if let name = record.importedName { return byImport[name, default: []].append(index) }
    for service in record.serviceNames {
      byService[ServiceName(namespace: record.namespace, name: service), default: []].append(index)
    }
    for (key, value) in record.labels {
      byLabel[LabelValue(namespace: record.namespace, key: key, value: value), default: []].append(index)
    }
    byAddress[record.address, default: []].append(index)
  }

  private mutating func removeFromIndexes(_ record: WorkloadRecord, _ index: WorkloadIndex) {
    func take(_ list: inout [WorkloadIndex]?) {
      list?.removeAll { $0 == index }
      if list?.isEmpty == true { list = nil }
    }
    if let name = record.importedName { return take(&byImport[name]) }
    for service in record.serviceNames { take(&byService[ServiceName(namespace: record.namespace, name: service)]) }
    for (key, value) in record.labels { take(&byLabel[LabelValue(namespace: record.namespace, key: key, value: value)]) }
    take(&byAddress[record.address])
  }

  // MARK: Shared values

  private mutating func shared(_ map: [String: String]) -> [String: String] {
    if let known = labels[map] { return known }
    if labels.count >= Self.sharedValues { labels = [:] }
    labels[map] = map
    return map
  }

  /// Returns a workload's SPIFFE id. If no valid id can be formed, records a finding and returns nil.
  private mutating func identity(of record: WorkloadRecord, _ key: String) -> SPIFFEID? {
    let account = "\(record.site?.trustDomain ?? "")/\(record.namespace)/\(record.serviceAccount)"
    if let known = identities[account] { return known }
    do throws(NameError) {
      let identity = try SPIFFEID.workload(
        trustDomain: record.site?.trustDomain ?? settings.trustDomain, namespace: record.namespace,
        serviceAccount: record.serviceAccount)
      if identities.count >= Self.sharedValues { identities = [:] }
      identities[account] = identity
      return identity
    } catch {
      let why = Finding(
        severity: .warning, code: Finding.Code.referenceNotFound, object: "workload \(key)",
        reason: "left out: it can have no identity: \(error.description)")
      refused[key] = (record, why)
      return nil
    }
  }

  /// Returns the identity as a string, sharing storage with that of `known` where possible.
  private func principal(_ identity: SPIFFEID, like known: WorkloadIndex?) -> String {
    if let known, entries[known].identity == identity { return table[known].principal }
    guard let last = entries.last, last.identity == identity else { return identity.description }
    return table[entries.count - 1].principal
  }
}

extension WorkloadRecord {
  /// `<namespace>/<workload name>@<node>`
  public var key: String { "\(namespace)/\(name)@\(keyPlace)" }

  /// `Endpoint.key` of one of its ports.
  public func endpointKey(port: UInt16) -> UInt64 { EndpointCompiler.key("\(keyPlace)/\(namespace)/\(name):\(port)") }

  fileprivate var keyPlace: String { WorkloadFacts.keyPlace(node, site: site?.name, service: service) }

  /// The service of a workload of another site.
  var importedName: WorkloadStore.ServiceName? {
    site == nil ? nil : service.map { WorkloadStore.ServiceName(namespace: namespace, name: $0) }
  }
}

extension WorkloadFacts {
  fileprivate init(_ record: WorkloadRecord, _ identity: SPIFFEID, principal: String) {
    let canonical = CanonicalLabels(of: record.name, record.labels)
    self.init(
      name: record.name, namespace: record.namespace, node: record.node, serviceAccount: record.serviceAccount,
      principal: principal, app: canonical.app, version: canonical.version, canonicalService: canonical.name,
      canonicalRevision: canonical.revision, labels: record.labels)
    service = record.service
    site = record.site?.name
    isGateway = record.isGateway && record.site == nil
    nodeAddresses = record.nodeAddresses
    floatingAddresses = record.floatingAddresses
    // Accept only the node's own addresses, or it could direct the mesh's traffic to a host that it does not own.
    if nodeAddresses.contains(record.address) || floatingAddresses.contains(record.address), !record.isNodeGateway {
      hostPorts = record.ports
    }
  }
}
