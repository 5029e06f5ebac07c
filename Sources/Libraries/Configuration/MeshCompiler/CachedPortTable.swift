import MeshObjects
import Primitives
import SnapshotModel

/// The virtual hosts of one port and the table made of them.
struct CachedPortTable {
  /// By host, with the index in the table; none when earlier ones have all of its domains.
  private var members: [String: (virtualHost: CachedVirtualHost, place: Int?)] = [:]
  /// The host at each index of the table.
  private var hosts: [String] = []
  /// Hosts that want a domain which another one wants, too, each with its rank among them: the first has it.
  private var rivals: [String: Int] = [:]
  /// By host, of those that have some.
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

  /// In no order.
  var virtualHosts: [CachedVirtualHost] { members.values.map(\.virtualHost) }
  var isEmpty: Bool { members.isEmpty }
  var findings: [Finding] { reported.keys.sorted(by: HostName.isMoreSpecific).flatMap { reported[$0] ?? [] } }

  /// Puts a virtual host in the place of the one that has its name and domains. False when there is none.
  mutating func replace(_ virtualHost: CachedVirtualHost) -> Bool {
    guard let (old, place) = members[virtualHost.host], old.domains == virtualHost.domains else { return false }
    if old === virtualHost { return true }
    members[virtualHost.host] = (virtualHost, place)
    reported[virtualHost.host] = virtualHost.findings.isEmpty ? nil : virtualHost.findings
    if let place { table.replaceRoutes(at: place, with: virtualHost.content) }
    return true
  }

  /// Adds, replaces or removes the virtual host of a host. False when that takes the order of all hosts, since two want one domain;
  /// nothing is changed then.
  mutating func put(_ virtualHost: CachedVirtualHost?, as revised: RevisedHost) -> Bool {
    let isRival = rivals[revised.host] != nil
    if isRival && revised.isRenamed { return false }
    if let virtualHost, replace(virtualHost) { return true }
    let place = members[revised.host]?.place
    if isRival || virtualHost?.domains.contains(where: { table.owner(of: $0) ?? place != place }) == true { return false }
    if let place { remove(at: place) }
    guard let virtualHost else { return true }
    members[revised.host] = (virtualHost, hosts.count)
    hosts.append(revised.host)
    if !virtualHost.findings.isEmpty { reported[revised.host] = virtualHost.findings }
    table.append(name: virtualHost.name, domains: virtualHost.domains, content: virtualHost.content)
    return true
  }

  private mutating func remove(at place: Int) {
    table.remove(at: place)
    hosts.swapAt(place, hosts.count - 1)
    members[hosts[place]]?.place = place
    let gone = hosts.removeLast()
    members[gone] = nil
    reported[gone] = nil
  }

  /// This table with the routes of `virtualHosts`, when their names and domains are the same and rivals stand in the same order; nil
  /// otherwise.
  func adopting(_ virtualHosts: [CachedVirtualHost]) -> CachedPortTable? {
    guard virtualHosts.count == members.count,
      rivals.isEmpty || virtualHosts.compactMap({ rivals[$0.host] }).elementsEqual(0..<rivals.count)
    else { return nil }
    var adopted = self
    return virtualHosts.allSatisfy { adopted.replace($0) } ? adopted : nil
  }
}
