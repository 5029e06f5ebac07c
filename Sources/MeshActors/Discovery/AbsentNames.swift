import Primitives
import SnapshotModel

/// Decides when a service without workloads loses its virtual address. The timers restart when the discovery role moves.
struct AbsentNames {
  /// How long a service without workloads keeps its address: longer than repairs and holidays. It must expire, or it would shadow
  /// a DNS name that the site uses later.
  static let lifetime: Duration = .seconds(30 * 86_400)

  private var deadlines: [String: Instant] = [:]
  private var lastServices = ChunkedArray<Service>()
  /// The hosts from teams' current or former ServiceEntries that still have a virtual address.
  private var hostsOfTeams: Set<String> = []

  /// The hosts removed from teams' ServiceEntries. Their addresses must be freed, or a team could exhaust the range.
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

  /// The hosts to forget. Only names from registrations are retained for a while; a deleted object's name goes at once.
  mutating func expired(in snapshot: MeshSnapshot, at now: Instant) -> [String] {
    defer { lastServices = snapshot.services }
    let absent = Set(snapshot.names.unclaimed.keys).subtracting(snapshot.names.instanceHosts)
    deadlines = deadlines.filter { absent.contains($0.key) }
    let new = absent.filter { deadlines[$0] == nil }
    for host in new { deadlines[host] = now + Self.lifetime }
    if !new.isEmpty {
      for service in lastServices where service.origin != .registration && new.contains(service.host) {
        deadlines[service.host] = now
      }
    }
    for name in absent {
      guard let host = PortRecord(name: name)?.host else { continue }
      deadlines[name] = absent.contains(host) || snapshot.names.portRecords[host] == name ? now + Self.lifetime : now
    }
    // A gateway's marker entry has no timer. It expires with the gateway's name, or when something else takes the name.
    for mark in absent where mark.hasPrefix(MeshNames.gatewayMark) {
      let host = String(mark.dropFirst(MeshNames.gatewayMark.count))
      deadlines[mark] = absent.contains(host) || snapshot.names.gatewayHosts.contains(host) ? now + Self.lifetime : now
    }
    return deadlines.filter { $0.value <= now }.keys.sorted()
  }
}
