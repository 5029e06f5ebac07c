import MeshObjects
import SnapshotModel

/// Every definition of a service in the configuration and the registry, made once, and what they come to: one entry for each host
/// of a namespace.
///
/// Entries are compared by identity, so each stays the same one as long as all that it comes from does.
struct ServiceDefinitions {
  typealias Entry = ServiceCatalog.Entry
  static let kinds: Set<ObjectKind> = [.service, .serviceEntry, .workloadEntry, .endpoints, .endpointSlice]

  /// Virtual addresses that were allocated, by host.
  var allocated: [String: String] = [:]
  private var byObject: [ObjectKey: [Entry]] = [:]
  private var written = ConfiguredEndpoints()
  /// Services that several objects define.
  private var contested: Set<ServiceID> = []
  private var implied: [WorkloadStore.ServiceName: Entry] = [:]
  /// Entries that several definitions were joined to.
  private var joined: [ServiceID: Entry] = [:]
  /// Entries that other objects put endpoints behind, and what they are without.
  private var extended: [ServiceID: (bare: Entry, entry: Entry)] = [:]
  /// Definitions that have no effect.
  private(set) var findings: [Finding] = []

  /// Takes the workloads that are registered under a name. False when the service that this implies is as it was.
  mutating func imply(_ name: WorkloadStore.ServiceName, by workloads: [WorkloadStore.Entry], _ settings: MeshSettings) -> Bool
  {
    let found = ServiceCatalog.implied(name, by: workloads, settings)
    let entry = found.map { $0.withAddress(allocated[$0.service.host]) }
    if entry?.service == implied[name]?.service { return false }
    implied[name] = entry
    return true
  }

  /// Takes changed objects. Returns the entries that replace some of the catalog; nil when more than endpoints has changed, and the
  /// catalog has to be made anew.
  mutating func update(_ keys: Set<ObjectKey>, _ objects: ConfigStore, _ catalog: ServiceCatalog, _ settings: MeshSettings)
    -> [Entry]?
  {
    var bare: [ServiceID: Entry] = [:]
    var groups: Set<ConfiguredEndpoints.Group> = []
    var fitsCatalog = true
    for key in keys {
      groups.formUnion(written.update(key, to: objects[key]))
      let made = addressed(objects[key].map { ServiceCatalog.entries(of: $0.stored, settings) } ?? [])
      if !made.elementsEqual(byObject[key] ?? [], by: { $0.canReplace($1) && !contested.contains($0.id) }) {
        fitsCatalog = false
      }
      byObject[key] = made.isEmpty ? nil : made
      for entry in made { bare[entry.id] = entry }
    }
    guard fitsCatalog else { return nil }
    for index in groups.flatMap(catalog.services(for:)) {
      let entry = catalog.entries[index]
      if bare[entry.id] == nil { bare[entry.id] = extended[entry.id]?.bare ?? entry }
    }
    return bare.values.map { extend($0, after: extended[$0.id]) }.filter { entry in
      catalog.index(of: entry.id).map { catalog.entries[$0] } !== entry
    }
  }

  /// One entry for each host and namespace; those that the last catalog had come first and in its order, which is quick to sort.
  mutating func entries(after catalog: ServiceCatalog) -> [Entry] {
    byObject = byObject.mapValues(addressed)
    for (name, entry) in implied { implied[name] = entry.withAddress(allocated[entry.service.host]) }
    var all = join(byObject.values.flatMap { $0 } + implied.values)
    let staying = catalog.entries.compactMap { all.removeValue(forKey: $0.id) }
    let before = extended
    extended = [:]
    return (staying + all.values).map { extend($0, after: before[$0.id]) }
  }

  private func addressed(_ entries: [Entry]) -> [Entry] { entries.map { $0.withAddress(allocated[$0.service.host]) } }

  private mutating func extend(_ bare: Entry, after known: (bare: Entry, entry: Entry)?) -> Entry {
    var entry = written.adding(to: bare)
    if let known, known.bare === bare, known.entry.written == entry.written { entry = known.entry }
    extended[bare.id] = entry === bare ? nil : (bare, entry)
    return entry
  }

  // MARK: Several definitions of one host

  private mutating func join(_ all: [Entry]) -> [ServiceID: Entry] {
    var first = [ServiceID: Entry](minimumCapacity: all.count)
    var rivals: [ServiceID: [Entry]] = [:]
    for entry in all {
      guard let known = first[entry.id] else {
        first[entry.id] = entry
        continue
      }
      rivals[entry.id, default: [known]].append(entry)
    }
    var now: [ServiceID: Entry] = [:]
    var found: [(Entry, Finding)] = []
    for (id, entries) in rivals {
      let (parts, others) = Self.parts(of: entries.sorted(by: Entry.precedes))
      found += others.compactMap { other in other.isIgnored(for: parts[0]).map { (other, $0) } }
      if parts.count == 1 {
        first[id] = parts[0]
      } else if let known = joined[id], known.parts.elementsEqual(parts, by: ===) {
        (first[id], now[id]) = (known, known)
      } else {
        let entry = Entry(joining: parts)
        (first[id], now[id]) = (entry, entry)
      }
    }
    joined = now
    contested = Set(rivals.filter { $0.value.count { $0.definition != nil } > 1 }.keys)
    findings = found.sorted { Entry.precedes($0.0, $1.0) }.map(\.1)
    return first
  }

  /// The definition that counts, with those that add to it, and all that have no effect.
  private static func parts(of entries: [Entry]) -> (parts: [Entry], others: [Entry]) {
    let first = entries[0]
    return (entries.filter { $0 === first || $0.adds(to: first) }, entries.filter { $0 !== first && !$0.adds(to: first) })
  }
}

extension ServiceCatalog.Entry {
  /// Which of several definitions of one host comes first: a total order, the same on every node.
  fileprivate static func precedes(_ a: ServiceCatalog.Entry, _ b: ServiceCatalog.Entry) -> Bool {
    let (left, right) = (a.service, b.service)
    if left.origin != right.origin { return left.origin.rank < right.origin.rank }
    return (a.created, a.definition?.name ?? "", left.namespace, left.host)
      < (b.created, b.definition?.name ?? "", right.namespace, right.host)
  }

  /// ServiceEntries of one host are one service when their endpoints are found in the same way and the same clients see them
  /// (Istio, `canMergeServices`).
  fileprivate func adds(to first: ServiceCatalog.Entry) -> Bool {
    guard case .entry(let own) = source, case .entry(let other) = first.source else { return false }
    return own.resolution == other.resolution && own.workloadSelector == other.workloadSelector && exportTo == first.exportTo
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
      service.addresses += part.service.addresses.filter { !service.addresses.contains($0) }
      service.blocks += part.service.blocks.filter { !service.blocks.contains($0) }
      names += part.subjectAltNames.filter { !names.contains($0) }
    }
    self.init(parts[0], service: service, targets: targets, subjectAltNames: names, parts: parts)
  }
}
