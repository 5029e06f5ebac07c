import Primitives
import SnapshotModel

/// Decides when a name without a service gives up its virtual address. A new holder of the discovery role counts anew.
struct AbsentNames {
  /// How long an absent name keeps its address: longer than repairs and holidays. Kept for ever, it would hide a name that the
  /// site uses later.
  static let lifetime: Duration = .seconds(30 * 86_400)

  private var deadlines: [String: Instant] = [:]
  private var lastServices = ChunkedArray<Service>()
  /// Hosts that teams' ServiceEntries have had, while they hold an address.
  private var hostsOfTeams: Set<String> = []

  /// Returns the hosts that teams' ServiceEntries have dropped. If they kept their addresses, a team could use up all.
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
    // A gateway's mark has no deadline of its own. It ends with the gateway's name, or when something else takes the name.
    for mark in absent where mark.hasPrefix(MeshNames.gatewayMark) {
      let host = String(mark.dropFirst(MeshNames.gatewayMark.count))
      deadlines[mark] = absent.contains(host) || snapshot.names.gatewayHosts.contains(host) ? now + Self.lifetime : now
    }
    return deadlines.filter { $0.value <= now }.keys.sorted()
  }
}
