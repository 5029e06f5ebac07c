import MeshObjects
import Primitives
import SnapshotModel

/// VirtualServices with everything resolved that does not depend on the client (Istio, VirtualService).
struct VirtualServiceIndex: Sendable {
  /// Oldest first.
  private(set) var entries: [Entry] = []
  private(set) var byHost = HostIndex<HostRules>()
  /// Entries for each gateway, oldest first.
  private(set) var byGateway: [String: [Entry]] = [:]
  /// The mesh VirtualServices, keyed by the destination hosts of their routes.
  private(set) var byDestination: [String: [Entry]] = [:]
  /// The keys of the client labels that entries match on.
  private var labelKeys = CountedSet<String>()
  /// The namespaces that cannot share a route table because of some VirtualService; see `TableSharing`.
  private(set) var singledOut = CountedSet<String>()
  /// The entries that have validation findings.
  private var reporting: [ObjectKey: Entry] = [:]
  /// Hosts that more than one object names.
  private(set) var conflictingHosts: Set<String> = []
  private var byKey: [ObjectKey: Entry] = [:]
  /// For each delegate, the VirtualServices that delegate to it.
  private var users: [ObjectKey: Set<ObjectKey>] = [:]
  @Shared var settings: MeshSettings

  init(settings: MeshSettings) { self.settings = settings }

  var clientLabelKeys: Set<String> { labelKeys.elements }
  var findings: [Finding] { reporting.values.sorted(by: Entry.isOlder).flatMap(\.findings) }

  func isCurrent(_ entry: Entry) -> Bool { byKey[entry.key] === entry }

  /// Updates these objects and those that delegate to them. Returns all their old and new entries.
  mutating func update(_ changed: Set<ObjectKey>, _ objects: ConfigStore) -> [Entry] {
    let affected = changed.reduce(into: changed) { $0.formUnion(users[$1] ?? []) }
    var gone: [Entry] = []
    var made: [Entry] = []
    for key in affected.sorted() {
      if let old = byKey.removeValue(forKey: key) {
        gone.append(old)
        for delegate in old.delegates { users[delegate]?.remove(key) }
      }
      guard let stored = objects[key]?.stored, case .virtualService(let service) = stored.object.spec, !service.hosts.isEmpty
      else { continue }
      let entry = entry(stored, service, objects)
      byKey[key] = entry
      made.append(entry)
      for delegate in entry.delegates { users[delegate, default: []].insert(key) }
    }
    for key in changed where users[key]?.isEmpty == true { users[key] = nil }
    removeFromIndexes(gone)
    addToIndexes(made)
    return gone + made
  }

  /// With more changes than this at once, all entries are sorted again instead of updated in place.
  private static let placedMax = 64

  /// The entry's index or insertion point in `entries`.
  private func place(of entry: Entry) -> Int { entries.partitionPoint { Entry.isOlder($0, entry) } }

  private mutating func removeFromIndexes(_ gone: [Entry]) {
    if gone.isEmpty { return }
    if gone.count > Self.placedMax {
      let ids = Set(gone.map(ObjectIdentifier.init))
      entries.removeAll { ids.contains(ObjectIdentifier($0)) }
    } else {
      for entry in gone { entries.remove(at: place(of: entry)) }
    }
    for entry in gone {
      reporting[entry.key] = nil
      labelKeys.remove(entry.clientLabelKeys)
      singledOut.remove(entry.singledOut)
      for host in entry.meshDestinations(domain: settings.domain) {
        byDestination[host]?.removeAll { $0 === entry }
        if byDestination[host]?.isEmpty == true { byDestination[host] = nil }
      }
      for host in Set(entry.hosts) {
        guard var rules = byHost[host] else { continue }
        rules.entries.removeAll { $0 === entry }
        byHost[host] = rules.entries.isEmpty ? nil : rules
        if rules.entries.count < 2 { conflictingHosts.remove(host) }
      }
      for gateway in Set(entry.gateways) where gateway != GatewayName.mesh {
        byGateway[gateway]?.removeAll { $0 === entry }
        if byGateway[gateway]?.isEmpty == true { byGateway[gateway] = nil }
      }
    }
  }

  private mutating func addToIndexes(_ made: [Entry]) {
    if made.isEmpty { return }
    if made.count > Self.placedMax {
      entries = (entries + made).sorted(by: Entry.isOlder)
    } else {
      for entry in made { entries.insert(entry, at: place(of: entry)) }
    }
    for entry in made {
      if !entry.findings.isEmpty { reporting[entry.key] = entry }
      labelKeys.insert(entry.clientLabelKeys)
      singledOut.insert(entry.singledOut)
      for host in entry.meshDestinations(domain: settings.domain) { byDestination[host, default: []].append(entry) }
      if entry.isForMesh {
        for host in Set(entry.hosts) {
          let known = byHost[host]?.entries ?? []
          byHost[host] = HostRules(host: host, entries: (known + [entry]).sorted(by: Entry.isOlder))
          if !known.isEmpty { conflictingHosts.insert(host) }
        }
      }
      for gateway in Set(entry.gateways) where gateway != GatewayName.mesh { byGateway[gateway, default: []].append(entry) }
    }
    let gateways = Set(made.flatMap(\.gateways)).subtracting([GatewayName.mesh])
    for gateway in gateways { byGateway[gateway]?.sort(by: Entry.isOlder) }
  }
}
