import MeshObjects
import Primitives
import SnapshotModel

extension ServiceCatalog {
  /// A service as it is now; nil when it is gone.
  typealias Update = (id: ServiceID, entry: Entry?)

  struct Changes {
    /// Hosts that are other than before, and every name for them.
    var hosts: Set<String> = []
    /// Those of them whose names, ports or clients may differ, each with all ports that it has or had.
    var renamed: [String: Set<UInt16>] = [:]
    /// Indices that have another entry, or none any more.
    var indices: Set<Int> = []
    /// The entries that came and those that went.
    var entries: [Entry] = []
  }

  /// - Parameter all: one entry a host and namespace, in any order.
  init(_ all: [Entry]) {
    self.init()
    _ = update(all.map { ($0.id, $0) })
  }

  /// New services are added in the order of their hosts.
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
        changes.indices.formUnion([index, entries.count])
      }
      let both = [old, entry].compactMap { $0 }
      changes.entries += both
      changes.hosts.insert(id.host)
      if let old, let entry, old.isNamedAlike(entry) { continue }
      changes.renamed[id.host, default: []].formUnion(old?.service.routedPorts.map(\.number) ?? [])
      // An alias is among the names of what it stands for.
      for target in both.compactMap(\.aliasTarget) where changes.renamed[target] == nil { changes.renamed[target] = [] }
    }
    for host in withAliases(withTargets(Set(changes.renamed.keys))) {
      let ports = (byHost[host] ?? []).flatMap { entries[$0].service.routedPorts.map(\.number) }
      changes.renamed[host, default: []].formUnion(ports)
    }
    changes.hosts = withAliases(changes.hosts).union(changes.renamed.keys)
    return changes
  }

  /// These hosts and all that they are aliases of.
  private func withTargets(_ hosts: Set<String>) -> Set<String> {
    following(hosts) { host in (byHost[host] ?? []).compactMap { entries[$0].aliasTarget } }
  }

  /// These hosts and every name that stands for one of them, whoever may use it.
  func withAliases(_ hosts: Set<String>) -> Set<String> {
    following(hosts) { host in (aliases[host] ?? []).map { entries[$0].service.host } }
  }

  private func following(_ hosts: Set<String>, _ next: (String) -> [String]) -> Set<String> {
    if aliases.isEmpty { return hosts }
    var found = hosts
    var open = Array(hosts)
    while let host = open.popLast() { open += next(host).filter { found.insert($0).inserted } }
    return found
  }

  /// Hosts that these hosts and wildcards cover, and every name for them.
  func hosts(coveredBy patterns: Set<String>) -> Set<String> {
    let wildcards = patterns.filter { $0.utf8.first == ASCII.asterisk }
    var found = patterns.filter { byHost[$0] != nil }
    if !wildcards.isEmpty {
      for host in byHost.keys where wildcards.contains(where: { HostName.covers($0, host) }) { found.insert(host) }
    }
    return withAliases(found)
  }
}
