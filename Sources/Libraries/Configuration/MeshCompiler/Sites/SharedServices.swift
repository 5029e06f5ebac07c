import MeshObjects
import Primitives
import SnapshotModel

/// The services that this site exports or imports, and the entries of the catalog that follow from them.
struct SharedServices {
  typealias Name = WorkloadStore.ServiceName
  typealias Entry = ServiceCatalog.Entry

  /// Describes how a cross-site service differs from the local service that it is derived from.
  struct Span: Hashable {
    /// The number of local ports. Ports after these exist only at other sites.
    let localPorts: Int
    /// Whether only guest sites have the service, so that calling them does not count as failover.
    let isOfGuests: Bool
    /// Set if this entry is a per-site host name, which reaches only that site's endpoints.
    var onlySite: DNSLabel?
    var ownSite: DNSLabel?
  }

  var ownSite: DNSLabel?
  /// The per-site hosts that the catalogue holds for each cross-site service.
  private var parts: [Name: [ServiceID]] = [:]

  private(set) var exported: Set<Name> = []
  /// The imports of each service, sorted by site name.
  private(set) var imported: [Name: [ImportedService]] = [:]
  private var stale: Set<Name> = []

  var isEmpty: Bool { exported.isEmpty && imported.isEmpty }
  var hasChanges: Bool { !stale.isEmpty }

  mutating func set(_ name: Name, isExported: Bool) {
    if isExported { exported.insert(name) } else { exported.remove(name) }
    stale.insert(name)
  }

  mutating func set(_ name: Name, importedFrom sites: [ImportedService]) {
    let isAlike: Bool = sites.elementsEqual(imported[name] ?? []) {
      $0.site.name == $1.site.name && $0.site.relation == $1.site.relation && $0.service.ports == $1.service.ports
    }
    if !isAlike { stale.insert(name) }
    imported[name] = sites.isEmpty ? nil : sites
  }

  mutating func invalidateAll() { stale = exported.union(imported.keys) }

  /// Marks a local host as changed.
  mutating func invalidate(host: String, domain: String) {
    if isEmpty { return }
    let labels: [Substring] = host.split(separator: ".", maxSplits: 2)
    guard labels.count == 3, labels[2] == "svc.\(domain)" else { return }
    let name = Name(namespace: String(labels[1]), name: String(labels[0]))
    if exported.contains(name) || imported[name] != nil { stale.insert(name) }
  }

  /// Returns `updates`, together with the further changes of the catalog that exports and imports imply.
  ///
  /// A shared service gets one name that covers all sites, and one name for each site. An imported service also answers to its
  /// ordinary local name if this site is the exporter's guest, or if it is the exporter's peer and the name is not cluster-local.
  mutating func extend(
    _ updates: [ServiceCatalog.Update], _ definitions: inout ServiceDefinitions, _ catalog: ServiceCatalog,
    _ settings: MeshSettings
  ) -> [ServiceCatalog.Update] {
    for update in updates { invalidate(host: update.id.host, domain: settings.domain) }
    if stale.isEmpty { return updates }
    var all: [ServiceID: Entry?] = Dictionary(uniqueKeysWithValues: updates.map { ($0.id, $0.entry) })
    for name in stale {
      let localID = name.id(in: settings.domain)
      let allSitesID = name.id(in: ExportedService.domain)
      let found: Entry? = all[localID] ?? catalog.index(of: localID).map { catalog.entries[$0] }
      let local: Entry? = [found, definitions.absent(localID)].lazy.compactMap(\.self).first(where: \.isExportable)
      let sites: [ImportedService] = imported[name] ?? []
      // A local service whose workloads have all stopped may be known only by its allocated virtual IP.
      let existsHere: Bool = local != nil || exported.contains(name) || definitions.allocated[localID.host] != nil
      let isOfGuests: Bool = !existsHere && sites.allSatisfy { $0.site.relation == .guest }
      let isShared: Bool = !sites.isEmpty || (local != nil && exported.contains(name))
      let takesLocalName: Bool = sites.contains {
        $0.site.relation == .host || ($0.site.relation == .peer && settings.clusterLocalHosts.spansSites(localID.host))
      }
      definitions.derive(localID, as: takesLocalName ? entry(localID, name, nil, sites, isOfGuests, settings) : nil)
      definitions.derive(allSitesID, as: isShared ? entry(allSitesID, name, local, sites, isOfGuests, settings) : nil)
      let entries: [Entry] = isShared ? partsOfSites(name, local, sites, settings) : []
      for id in parts[name] ?? [] where !entries.contains(where: { $0.id == id }) { definitions.derive(id, as: nil) }
      for part in entries { definitions.derive(part.id, as: part) }
      parts[name] = entries.isEmpty ? nil : entries.map(\.id)
    }
    stale = []
    for update in definitions.takeUpdates() { all.updateValue(update.entry, forKey: update.id) }
    return all.map { ($0.key, $0.value) }
  }

  /// The entries of the per-site host names: this site's if it has the service, and one for each import.
  private func partsOfSites(_ name: Name, _ local: Entry?, _ sites: [ImportedService], _ settings: MeshSettings) -> [Entry] {
    let own: [Entry] =
      ownSite.flatMap { site in local.map { [entry(name.id(at: site), name, $0, [], false, settings, only: site)] } } ?? []
    return own
      + sites.map {
        entry(
          name.id(at: $0.site.name), name, nil, [$0], $0.site.relation == .guest, settings, only: $0.site.name, seenAs: local)
      }
  }

  /// Builds the entry of a cross-site service. If several sites have a port, this site determines its protocol, or else the first site does.
  ///
  /// - Parameter visible: the entry whose `exportTo` applies if `local` is nil.
  private func entry(
    _ id: ServiceID, _ name: Name, _ local: Entry?, _ sites: [ImportedService], _ isOfGuests: Bool, _ settings: MeshSettings,
    only site: DNSLabel? = nil, seenAs visible: Entry? = nil
  ) -> Entry {
    var ports: [Service.Port] = local?.service.declaredPorts ?? []
    let span = Span(localPorts: ports.count, isOfGuests: isOfGuests, onlySite: site, ownSite: ownSite)
    for site in sites where isOfGuests || site.site.relation != .guest {
      for port in site.service.ports where !ports.contains(where: { $0.number == port.number }) { ports.append(port) }
    }
    var service = Service(
      host: id.host, name: name.name, namespace: name.namespace, origin: .serviceImport, ports: ports)
    service.isDualStack = local?.service.isDualStack ?? false
    let entry = Entry(
      service: service, targets: (local?.targets ?? []) + ports.dropFirst(span.localPorts).map { _ in nil },
      source: local?.source ?? .workloads(selector: [:]),
      exportTo: (local ?? visible)?.exportTo
        ?? Visibility.resolve([], own: name.namespace, byDefault: settings.exportTo.services),
      definition: nil, created: .max, subjectAltNames: [], distribution: local?.distribution,
      isSticky: local?.isSticky ?? false,
      release: local?.release, span: span)
    return Entry(entry, written: local?.written)
  }
}

extension WorkloadStore.ServiceName {
  func id(in domain: String) -> ServiceID { ServiceID(host: "\(name).\(namespace).svc.\(domain)", namespace: namespace) }

  func id(at site: DNSLabel) -> ServiceID {
    ServiceID(host: "\(site).\(ExportedService.host(name, in: namespace))", namespace: namespace)
  }
}

extension ServiceCatalog.Entry {
  var isExportable: Bool { selectsWorkloads && span == nil && !service.isBareName }
}

extension Service {
  /// The service's ports with their protocols as declared, so that a copy of the service behaves the same.
  package var declaredPorts: [Port] { ports.map { Port(number: $0.number, name: $0.name, protocol: declaration(of: $0)) } }
}
