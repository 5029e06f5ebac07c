import MeshObjects
import Primitives
import SnapshotModel

/// The virtual hosts of one port and the table made of them.
struct CachedPortTable {
  /// The virtual hosts by host, with their table index. The index is nil if earlier hosts own all its domains.
  private var members: [String: (virtualHost: CachedVirtualHost, place: Int?)] = [:]
  /// The host at each index of the table.
  private var hosts: [String] = []
  /// Hosts that compete for a domain, each with its rank. The first one wins.
  private var rivals: [String: Int] = [:]
  /// The findings of each host that has any.
  private var reported: [String: [Finding]] = [:]
  private(set) var table: RouteTable.PortTable

  init(port: UInt16, virtualHosts: [CachedVirtualHost]) {
    var collected = VirtualHostTable()
    members.reserveCapacity(virtualHosts.count)
    for virtualHost in virtualHosts where members[virtualHost.host] == nil {
      let place = collected.add(name: virtualHost.name, domains: virtualHost.domains, content: virtualHost.content)
      members[virtualHost.host] = (virtualHost, place)
      if place != nil { hosts.append(virtualHost.host) }
      if !virtualHost.findings.isEmpty { reported[virtualHost.host] = virtualHost.findings }
    }
    table = collected.portTable(port)
    if collected.rivals.isEmpty { return }
    for (rank, rival) in virtualHosts.filter({ collected.rivals.contains($0.name) }).enumerated() { rivals[rival.host] = rank }
  }

  /// The virtual hosts, in unspecified order.
  var virtualHosts: [CachedVirtualHost] { members.values.map(\.virtualHost) }
  var isEmpty: Bool { members.isEmpty }
  var hasFindings: Bool { !reported.isEmpty }
  var findings: [Finding] { reported.keys.sorted(by: HostName.isMoreSpecific).flatMap { reported[$0] ?? [] } }

  /// Replaces the virtual host that has the same name and domains. Returns false if there is none.
  mutating func replace(_ virtualHost: CachedVirtualHost) -> Bool {
    guard let (old, place) = members[virtualHost.host], old.domains == virtualHost.domains else { return false }
    if old === virtualHost { return true }
    members[virtualHost.host] = (virtualHost, place)
    reported[virtualHost.host] = virtualHost.findings.isEmpty ? nil : virtualHost.findings
    if let place { table.replaceRoutes(at: place, with: virtualHost.content) }
    return true
  }

  /// Adds, replaces or removes a virtual host. Returns false without changes if a domain conflict needs a full rebuild.
  mutating func put(_ virtualHost: CachedVirtualHost?, as revised: RevisedHost) -> Bool {
    let isRival = rivals[revised.host] != nil
    if isRival && revised.isRenamed { return false }
    if let virtualHost, replace(virtualHost) { return true }
    let place = members[revised.host]?.place
    if isRival { return false }
    let wantsDomainOfOther: Bool = (virtualHost?.domains ?? []).contains { domain in
      guard let owner = table.owner(of: domain) else { return false }
      return owner != place
    }
    if wantsDomainOfOther { return false }
    if let place { remove(at: place) }
    guard let virtualHost else { return true }
    members[revised.host] = (virtualHost, hosts.count)
    hosts.append(revised.host)
    if !virtualHost.findings.isEmpty { reported[revised.host] = virtualHost.findings }
    table.append(name: virtualHost.name, domains: virtualHost.domains, content: virtualHost.content)
    return true
  }

  /// Removes a virtual host. The last one takes its index.
  private mutating func remove(at place: Int) {
    table.remove(at: place)
    hosts.swapAt(place, hosts.count - 1)
    members[hosts[place]]?.place = place
    let gone = hosts.removeLast()
    members[gone] = nil
    reported[gone] = nil
  }

  /// Returns this table with the routes of `virtualHosts`. Nil if their names or domains differ, or if hosts that compete for a
  /// domain have changed order.
  func adopting(_ virtualHosts: [CachedVirtualHost]) -> CachedPortTable? {
    guard virtualHosts.count == members.count,
      rivals.isEmpty || virtualHosts.compactMap({ rivals[$0.host] }).elementsEqual(0..<rivals.count)
    else { return nil }
    var adopted = self
    return virtualHosts.allSatisfy { adopted.replace($0) } ? adopted : nil
  }
}
