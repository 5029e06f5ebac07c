import Primitives
import SnapshotModel

/// Decides when a name without a service gives up its virtual address. A new holder of the discovery role counts from the start.
struct AbsentNames {
  /// Longer than repairs and holidays take. A name that stayed for ever would hide the site's own name of a later day.
  static let lifetime: Duration = .seconds(30 * 86_400)

  private var deadlines: [String: Instant] = [:]
  private var lastServices = ChunkedArray<Service>()
  /// Hosts that teams' ServiceEntries have had, while they hold an address.
  private var hostsOfTeams: Set<String> = []

  /// The hosts that teams' ServiceEntries have left. If those kept their addresses, a team could use up all by changing its hosts.
  mutating func abandoned(in snapshot: MeshSnapshot, by teams: Set<String>, hasAddress: (String) -> Bool) -> [String] {
    if teams.isEmpty { return [] }
    var left = hostsOfTeams.filter(hasAddress)
    var written: Set<String> = []
    for service in snapshot.services where service.origin == .serviceEntry && teams.contains(service.namespace) {
      written.insert(service.host)
    }
    left.subtract(written)
    if !left.isEmpty { for service in snapshot.services { left.remove(service.host) } }
    hostsOfTeams = written.union(left)
    return left.sorted()
  }

  /// The hosts to forget. Only registrations leave a name behind: that of a deleted object goes at once.
  mutating func expired(in snapshot: MeshSnapshot, at now: Instant) -> [String] {
    defer { lastServices = snapshot.services }
    let absent = Set(snapshot.names.unclaimed.keys).subtracting(snapshot.names.instanceHosts)
    deadlines = deadlines.filter { absent.contains($0.key) }
    let new = absent.filter { deadlines[$0] == nil }
    for host in new { deadlines[host] = now + Self.lifetime }
    if !new.isEmpty {
      for service in lastServices where service.origin != .registration && new.contains(service.host) {
        // The name of an export stays as long as that of its absent service.
        let own: String = "\(service.name).\(service.namespace).svc.\(snapshot.settings.domain)"
        if service.origin != .serviceImport || own == service.host || !absent.contains(own) { deadlines[service.host] = now }
      }
    }
    // A mark has no time of its own: it goes with the gateway's name, or when something else takes that.
    for mark in absent where mark.hasPrefix(MeshNames.gatewayMark) {
      let host = String(mark.dropFirst(MeshNames.gatewayMark.count))
      deadlines[mark] = absent.contains(host) || snapshot.names.gatewayHosts.contains(host) ? now + Self.lifetime : now
    }
    return deadlines.filter { $0.value <= now }.keys.sorted()
  }
}
