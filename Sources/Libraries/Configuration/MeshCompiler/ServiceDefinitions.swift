import MeshObjects
import Primitives
import SnapshotModel

/// Caches all service definitions from the configuration and registry, and merges them into one entry per host and namespace.
///
/// Entries are compared by identity, so an entry is reused until one of its sources changes.
struct ServiceDefinitions {
  typealias Entry = ServiceCatalog.Entry
  static let kinds: Set<ObjectKind> = [.service, .serviceEntry, .workloadEntry, .endpoints, .endpointSlice]

  /// Virtual addresses that were allocated, by host.
  private(set) var allocated: [String: String] = [:]
  /// The canary releases, keyed by Service.
  var releases: [ObjectKey: ServiceRelease] = [:]
  /// All definitions of each service.
  private var byID: [ServiceID: [Entry]] = [:]
  private var byObject: [ObjectKey: [ServiceID]] = [:]
  private var implied: [WorkloadStore.ServiceName: Entry] = [:]
  private var remembered: RememberedServices
  private var written = ConfiguredEndpoints()
  /// The merged entries of services that have several definitions.
  private var joined: [ServiceID: Entry] = [:]
  /// Entries that get endpoints from other objects, both without and with those endpoints.
  private var extended: [ServiceID: (bare: Entry, entry: Entry)] = [:]
  /// Definitions that have no effect.
  private var ignored: [ServiceID: [Finding]] = [:]
  /// Services whose catalog entries may be out of date.
  private var stale: Set<ServiceID> = []

  init(domain: String) { remembered = RememberedServices(domain: domain) }

  var findings: [Finding] { ignored.sorted { $0.key < $1.key }.flatMap(\.value) }

  var hasChanges: Bool { !stale.isEmpty }

  /// Sets the service entry implied by the workloads that are registered under this name.
  mutating func imply(_ name: WorkloadStore.ServiceName, as entry: Entry?) {
    let old = implied[name]
    let isAlike =
      entry?.exportTo == old?.exportTo && entry?.distribution == old?.distribution && entry?.isSticky == old?.isSticky
    if isAlike, entry?.service == old?.service { return }
    implied[name] = entry
    replace(old.map { [$0.id] } ?? [], of: nil, with: entry.map { [$0] } ?? [])
  }

  /// Sets the entry that exports and imports imply for a host.
  mutating func derive(_ id: ServiceID, as entry: Entry?) {
    guard entry != nil || byID[id]?.contains(where: { $0.span != nil }) == true else { return }
    byID[id] = (byID[id] ?? []).filter { $0.span == nil } + [entry].compactMap(\.self)
    stale.insert(id)
  }

  /// Updates the definitions for changed configuration objects.
  mutating func update(_ keys: Set<ObjectKey>, _ objects: ConfigStore, _ catalog: ServiceCatalog, _ settings: MeshSettings) {
    written.teams = settings.teams
    var groups: Set<ConfiguredEndpoints.Group> = []
    for key in keys {
      groups.formUnion(written.update(key, to: objects[key]))
      let made = objects[key].map { ServiceCatalog.entries(of: $0.stored, settings, release: releases[key]) } ?? []
      replace(byObject[key] ?? [], of: key, with: made)
      stale.formUnion(remembered.replace(definitions: byObject[key] ?? [], with: made.map(\.id)))
      byObject[key] = made.isEmpty ? nil : made.map(\.id)
    }
    stale.formUnion(groups.flatMap(catalog.services(for:)).map { catalog.entries[$0].id })
  }

  /// Applies allocated and freed virtual IPs, by host. A service that loses its address waits for a new one.
  mutating func use(allocated more: [String: String], freed: [String], _ catalog: ServiceCatalog) {
    for name in freed + more.keys {
      remembered.set(name, isAllocated: more[name] != nil)
      // A service retained after losing its last workload matters only while nothing else defines it.
      if let id = remembered.id(of: name), byID[id] == nil { stale.insert(id) }
    }
    for host in freed {
      guard let address = allocated.removeValue(forKey: host) else { continue }
      for id in (catalog.byHost[host] ?? []).map({ catalog.entries[$0].id }) {
        byID[id] = byID[id]?.map { $0.withoutAddress(address) }
        stale.insert(id)
      }
    }
    for (host, address) in more where allocated.updateValue(address, forKey: host) != address {
      stale.formUnion((catalog.byHost[host] ?? []).map { catalog.entries[$0].id })
    }
  }

  mutating func use(discovered: DiscoveredNamespaces) {
    remembered.discovered = discovered
    stale.formUnion(allocated.keys.compactMap(remembered.id).filter { byID[$0] == nil })
  }

  /// Returns the entry without endpoints that remains after a service has lost its last workload.
  func absent(_ id: ServiceID) -> Entry? { allocated[id.host].flatMap { remembered.entry(id, at: $0) } }

  /// Replaces the entries that one object defines. `definition` is nil for the entries that registered workloads imply.
  private mutating func replace(_ old: [ServiceID], of definition: ObjectKey?, with new: [Entry]) {
    for id in old { byID[id]?.removeAll { $0.definition == definition && $0.span == nil } }
    for entry in new { byID[entry.id, default: []].append(entry) }
    stale.formUnion(old + new.map(\.id))
  }

  /// The services that may have changed since the last call.
  mutating func takeUpdates() -> [ServiceCatalog.Update] {
    defer { stale = [] }
    return stale.map { id in
      let all = (byID[id] ?? []).map { $0.withAddress(allocated[id.host]) }
      byID[id] = all.isEmpty ? nil : all
      let known = extended.removeValue(forKey: id)
      return (id, join(all, as: id).map { extend($0, after: known) } ?? absent(id))
    }
  }

  /// Adds the endpoints from other objects. If nothing has changed, the previous result is reused to keep its identity.
  private mutating func extend(_ bare: Entry, after known: (bare: Entry, entry: Entry)?) -> Entry {
    var entry = written.adding(to: bare)
    if let known, known.bare === bare, known.entry.written == entry.written { entry = known.entry }
    if entry !== bare { extended[bare.id] = (bare, entry) }
    return entry
  }

  // MARK: Several definitions of one host

  /// Merges a service's definitions into one entry, and records those that are ignored. `parts` are the definitions in force.
  private mutating func join(_ all: [Entry], as id: ServiceID) -> Entry? {
    let known = joined.removeValue(forKey: id)
    ignored[id] = nil
    if all.count < 2 { return all.first }
    let (parts, others) = ServiceChoice.merge(all)
    let found = others.compactMap { $0.isIgnored(for: parts[0]) }
    if !found.isEmpty { ignored[id] = found }
    if parts.count == 1 { return parts[0].taking(fromRegistrations: others.first { $0.origin == .registration }) }
    let entry = if let known, known.parts.elementsEqual(parts, by: ===) { known } else { Entry(joining: parts) }
    joined[id] = entry
    return entry
  }
}

extension ServiceCatalog.Entry {
  /// A Service overrides the ports that its workloads declare, but keeps the other facts from their registrations.
  fileprivate func taking(fromRegistrations implied: ServiceCatalog.Entry?) -> ServiceCatalog.Entry {
    guard let implied = implied?.service, implied.hasOtherPorts || implied.isInReplacement, selectsWorkloads else {
      return self
    }
    var service = service
    service.otherPorts = implied.otherPorts
    service.isInReplacement = implied.isInReplacement
    return ServiceCatalog.Entry(self, service: service)
  }

  fileprivate func isIgnored(for first: ServiceCatalog.Entry) -> Finding? {
    guard let definition, let owner = first.definition else { return nil }
    let isEntry = owner.kind == .serviceEntry
    let difference = isEntry ? " with another resolution, workloadSelector or exportTo" : ""
    return Finding(
      severity: .warning, code: Finding.Code.notEnforced, object: definition.description, path: .spec / "hosts",
      reason: "accepted, not enforced for \(service.host): \(owner) defines it\(difference)",
      hint: isEntry ? "write the same in both, and they are joined" : nil, hosts: [service.host])
  }

  /// Merges the ports and endpoints of all parts. The first part with a port determines its protocol.
  fileprivate convenience init(joining parts: [ServiceCatalog.Entry]) {
    var service = parts[0].service
    var targets = parts[0].targets
    var names = parts[0].subjectAltNames
    for part in parts.dropFirst() {
      for (port, target) in zip(part.service.ports, part.targets) {
        if service.ports.contains(where: { $0.number == port.number }) { continue }
        service.ports.append(port)
        targets.append(target)
      }
      service.udpPorts += part.service.udpPorts.filter { port in !service.udpPorts.contains { $0.number == port.number } }
      service.addresses += part.service.addresses.filter { !service.addresses.contains($0) }
      service.blocks += part.service.blocks.filter { !service.blocks.contains($0) }
      names += part.subjectAltNames.filter { !names.contains($0) }
    }
    self.init(parts[0], service: service, targets: targets, subjectAltNames: names, parts: parts)
  }
}
