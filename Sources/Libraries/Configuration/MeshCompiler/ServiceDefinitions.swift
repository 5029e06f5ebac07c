import MeshObjects
import Primitives
import SnapshotModel

/// Every definition of a service in the configuration and the registry, made once, and what they come to: one entry for each host
/// of a namespace.
///
/// Entries are compared by identity, so each stays the same one as long as all that it comes from does.
struct ServiceDefinitions {
  typealias Entry = ServiceCatalog.Entry
  static let kinds: Set<ObjectKind> = [.service, .serviceEntry, .workloadEntry, .endpoints, .endpointSlice]

  /// Virtual addresses that were allocated, by host.
  private(set) var allocated: [String: String] = [:]
  /// By the keys of their Services.
  var releases: [ObjectKey: ServiceRelease] = [:]
  /// All definitions of each service.
  private var byID: [ServiceID: [Entry]] = [:]
  private var byObject: [ObjectKey: [ServiceID]] = [:]
  private var implied: [WorkloadStore.ServiceName: Entry] = [:]
  private var written = ConfiguredEndpoints()
  /// Entries that several definitions were joined to.
  private var joined: [ServiceID: Entry] = [:]
  /// Entries that other objects put endpoints behind, and what they are without.
  private var extended: [ServiceID: (bare: Entry, entry: Entry)] = [:]
  /// Definitions that have no effect.
  private var ignored: [ServiceID: [Finding]] = [:]
  /// Services that may be other than the catalog has them.
  private var stale: Set<ServiceID> = []

  var findings: [Finding] { ignored.sorted { $0.key < $1.key }.flatMap(\.value) }

  var hasChanges: Bool { !stale.isEmpty }

  /// Takes the workloads that are registered under a name.
  mutating func imply(_ name: WorkloadStore.ServiceName, as entry: Entry?) {
    let old = implied[name]
    let isAlike =
      entry?.exportTo == old?.exportTo && entry?.distribution == old?.distribution && entry?.isSticky == old?.isSticky
    if isAlike, entry?.service == old?.service { return }
    implied[name] = entry
    replace(old.map { [$0.id] } ?? [], of: nil, with: entry.map { [$0] } ?? [])
  }

  /// Takes what exports and imports imply for a host.
  mutating func derive(_ id: ServiceID, as entry: Entry?) {
    guard entry != nil || byID[id]?.contains(where: { $0.span != nil }) == true else { return }
    byID[id] = (byID[id] ?? []).filter { $0.span == nil } + [entry].compactMap(\.self)
    stale.insert(id)
  }

  /// Takes changed objects.
  mutating func update(_ keys: Set<ObjectKey>, _ objects: ConfigStore, _ catalog: ServiceCatalog, _ settings: MeshSettings) {
    written.teams = settings.teams
    var groups: Set<ConfiguredEndpoints.Group> = []
    for key in keys {
      groups.formUnion(written.update(key, to: objects[key]))
      let made = objects[key].map { ServiceCatalog.entries(of: $0.stored, settings, release: releases[key]) } ?? []
      replace(byObject[key] ?? [], of: key, with: made)
      byObject[key] = made.isEmpty ? nil : made.map(\.id)
    }
    stale.formUnion(groups.flatMap(catalog.services(for:)).map { catalog.entries[$0].id })
  }

  /// Takes virtual addresses by host. A service that loses its address waits for a new one.
  mutating func use(allocated more: [String: String], freed: [String], _ catalog: ServiceCatalog) {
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

  /// - Parameter definition: nil for what registrations imply.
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
      return (id, join(all, as: id).map { extend($0, after: known) })
    }
  }

  private mutating func extend(_ bare: Entry, after known: (bare: Entry, entry: Entry)?) -> Entry {
    var entry = written.adding(to: bare)
    if let known, known.bare === bare, known.entry.written == entry.written { entry = known.entry }
    if entry !== bare { extended[bare.id] = (bare, entry) }
    return entry
  }

  // MARK: Several definitions of one host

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
  /// A Service replaces the ports that its workloads declare. It keeps what their nodes know besides.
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
    return Finding(
      severity: .warning, code: Finding.Code.notEnforced, object: definition.description, path: .spec / "hosts",
      reason: "accepted, not enforced for \(service.host): \(owner) defines it"
        + (isEntry ? " with another resolution, workloadSelector or exportTo" : ""),
      hint: isEntry ? "write the same in both, and they are joined" : nil, hosts: [service.host])
  }

  /// The ports and endpoints of all parts. Of a port that several have, the first says what it speaks.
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
