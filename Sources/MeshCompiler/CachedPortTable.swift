import MeshObjects
import Primitives
import SnapshotModel

/// The virtual hosts of one port and the table made of them.
struct CachedPortTable {
  private(set) var virtualHosts: [CachedVirtualHost]
  /// Where in the table each virtual host is; nil when earlier ones have all of its domains.
  private let places: [Int?]
  private(set) var table: RouteTable.PortTable
  private(set) var findings: [Finding]

  init(port: UInt16, virtualHosts: [CachedVirtualHost]) {
    var hosts = VirtualHostTable()
    places = virtualHosts.map { hosts.add(name: $0.name, domains: $0.domains, content: $0.content) }
    table = hosts.portTable(port)
    findings = virtualHosts.flatMap(\.findings)
    self.virtualHosts = virtualHosts
  }

  private init(virtualHosts: [CachedVirtualHost], places: [Int?], table: RouteTable.PortTable) {
    self.virtualHosts = virtualHosts
    self.places = places
    self.table = table
    findings = virtualHosts.flatMap(\.findings)
  }

  /// Puts a virtual host in the place of the one that has its name and domains. False when it is there already.
  mutating func replace(_ virtualHost: CachedVirtualHost) -> Bool {
    guard let index = index(of: virtualHost), virtualHosts[index] !== virtualHost,
      virtualHosts[index].domains == virtualHost.domains
    else {
      return false
    }
    let isReported = !virtualHost.findings.isEmpty || !virtualHosts[index].findings.isEmpty
    virtualHosts[index] = virtualHost
    if isReported { findings = virtualHosts.flatMap(\.findings) }
    if let place = places[index] { table.replaceRoutes(at: place, with: virtualHost) }
    return true
  }

  private func index(of virtualHost: CachedVirtualHost) -> Int? {
    // It stands at its place in the table, or after it by as many as have no place.
    let start = table.exact[Array(virtualHost.host.utf8)] ?? 0
    return virtualHosts[start...].firstIndex(where: virtualHost.isCalled)
      ?? virtualHosts[..<start].firstIndex(where: virtualHost.isCalled)
  }

  /// This table with the routes of `virtualHosts`, when their names and domains are the same; nil otherwise.
  func adopting(_ virtualHosts: [CachedVirtualHost]) -> CachedPortTable? {
    guard virtualHosts.count == self.virtualHosts.count else { return nil }
    var table = table
    for (index, virtualHost) in virtualHosts.enumerated() where virtualHost !== self.virtualHosts[index] {
      guard virtualHost.isCalled(self.virtualHosts[index]), virtualHost.domains == self.virtualHosts[index].domains else {
        return nil
      }
      if let place = places[index] { table.replaceRoutes(at: place, with: virtualHost) }
    }
    return CachedPortTable(virtualHosts: virtualHosts, places: places, table: table)
  }
}

extension RouteTable.PortTable {
  fileprivate mutating func replaceRoutes(at place: Int, with cached: CachedVirtualHost) {
    var virtualHost = virtualHosts[place]
    virtualHost.content = cached.content
    virtualHosts.replace(at: place, with: virtualHost)
  }
}
