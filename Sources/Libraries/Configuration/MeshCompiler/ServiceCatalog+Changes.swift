import MeshObjects
import Primitives
import SnapshotModel

extension ServiceCatalog {
  /// A service's new catalogue entry, which is nil if the service was removed.
  typealias Update = (id: ServiceID, entry: Entry?)

  struct Changes {
    /// The changed hosts and all their aliases.
    var hosts: Set<String> = []
    /// The changed hosts whose names, ports or clients may differ, with all their current and former ports.
    var renamed: [String: Set<UInt16>] = [:]
    /// The indices whose entry was replaced or removed.
    var indices: Set<Int> = []
    /// The entries that were added or removed.
    var entries: [Entry] = []
  }

  /// - Parameter all: one entry a host and namespace, in any order.
  init(_ all: [Entry]) {
    self.init()
    _ = update(all.map { ($0.id, $0) })
  }

  /// Adds, replaces and removes services, and returns what has changed. New services are added in the order of their hosts.
  mutating func update(_ updates: [Update]) -> Changes {
    var changes = Changes()
    for (id, entry) in updates.sorted(by: { $0.id < $1.id }) {
      let index = index(of: id)
      let old = index.map { entries[$0] }
      if old === entry { continue }
      if let entry {
        changes.indices.insert(put(entry))
      } else if let index {
        remove(at: index)
        // The last entry has moved into the gap, so its former index has changed too.
        changes.indices.formUnion([index, entries.count])
      }
      let both = [old, entry].compactMap { $0 }
      changes.entries += both
      changes.hosts.insert(id.host)
      if let old, let entry, old.isNamedAlike(entry) { continue }
      changes.renamed[id.host, default: []].formUnion(old?.service.routedPorts.map(\.number) ?? [])
      // An alias is one of its target's names, so the target counts as renamed too.
      for target in both.compactMap(\.aliasTarget) where changes.renamed[target] == nil { changes.renamed[target] = [] }
    }
    // Renaming spreads along aliases in both directions. Add the present ports of all those hosts to the former ones above.
    for host in withAliases(withTargets(Set(changes.renamed.keys))) {
      let ports = (byHost[host] ?? []).flatMap { entries[$0].service.routedPorts.map(\.number) }
      changes.renamed[host, default: []].formUnion(ports)
    }
    changes.hosts = withAliases(changes.hosts).union(changes.renamed.keys)
    return changes
  }

  /// Returns these hosts plus the targets of any that are ExternalName aliases.
  private func withTargets(_ hosts: Set<String>) -> Set<String> {
    following(hosts) { host in (byHost[host] ?? []).compactMap { entries[$0].aliasTarget } }
  }

  /// These hosts and all their aliases, regardless of visibility.
  func withAliases(_ hosts: Set<String>) -> Set<String> {
    following(hosts) { host in (aliases[host] ?? []).map { entries[$0].service.host } }
  }

  /// These hosts, and all that can be reached from them by repeating `next`.
  private func following(_ hosts: Set<String>, _ next: (String) -> [String]) -> Set<String> {
    if aliases.isEmpty { return hosts }
    var found = hosts
    var open = Array(hosts)
    while let host = open.popLast() { open += next(host).filter { found.insert($0).inserted } }
    return found
  }

  /// Returns the service hosts that match these names and wildcards, plus all their aliases.
  func hosts(coveredBy patterns: Set<String>) -> Set<String> {
    let wildcards = patterns.filter { $0.utf8.first == ASCII.asterisk }
    var found = patterns.filter { byHost[$0] != nil }
    if !wildcards.isEmpty {
      for host in byHost.keys where wildcards.contains(where: { HostName.covers($0, host) }) { found.insert(host) }
    }
    return withAliases(found)
  }
}
