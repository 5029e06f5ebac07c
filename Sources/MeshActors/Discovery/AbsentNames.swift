import Primitives
import SnapshotModel

/// Decides when a name without workloads loses its virtual address. Times are seconds since 1970.
///
/// There may be thousands of such names. So a round looks only at the services that have changed, and at all names once a minute.
struct AbsentNames {
  /// How long a service without workloads keeps its address: longer than repairs and holidays. It must expire, or it would shadow
  /// a DNS name that the site uses later.
  static let lifetime: Int64 = 30 * 86_400
  /// The time between two looks at all names. A shorter absence, as in a restart, is not worth a write to the log.
  static let sweepInterval: Int64 = 60

  private var absentSince: [String: Int64] = [:]
  /// The names that were already absent when this holder of the role first saw them. Only the log knows since when.
  private var foundAbsent: Set<String> = []
  /// Nil if a sweep is due at once.
  private var lastSweep: Int64?
  private var timesToStore: [String: Int64]?
  private var lastServices = ChunkedArray<Service>()
  /// The hosts that teams' ServiceEntries have left, until their addresses are freed.
  private var hostsOfTeams: Set<String> = []

  /// Returns the names whose addresses are to be freed.
  ///
  /// - Parameter stored: the times in the log. Each sweep reads them, because a node that has just started may not have them yet.
  mutating func expired(
    in snapshot: MeshSnapshot, teams: Set<String>, at now: Int64, stored: () -> [String: Int64], hasAddress: (String) -> Bool
  ) -> [String] {
    let replaced: [Service] = lastServices.elements(notAtTheSameIndexIn: snapshot.services)
    lastServices = snapshot.services
    for service in replaced { follow(service, in: snapshot.names, at: now) }
    var candidates: [String] = replaced.flatMap(\.namesInAddressTable)
    if lastSweep.map({ abs(now - $0) >= Self.sweepInterval }) ?? true {
      sweep(snapshot, at: now, stored(), hasAddress)
      candidates += snapshot.names.unclaimed.keys
    }
    let timedOut: [String] = candidates.filter { hasExpired($0, in: snapshot.names, at: now) }
    let abandoned: [String] = abandoned(after: replaced, in: snapshot, by: teams, hasAddress)
    return Set(timedOut + abandoned).filter(hasAddress).sorted()
  }

  /// The hosts of deleted ServiceEntries. They keep their addresses, which clients may have cached, until the range runs out.
  static func ofDeletedEntries(among names: some Sequence<String>, in snapshot: MeshSnapshot) -> [String] {
    let defined = Set(snapshot.services.lazy.map(\.host))
    let zones: [String] = [".svc.\(snapshot.settings.domain)", ExportedService.suffix]
    return names.filter { name in !defined.contains(name) && !zones.contains(where: name.hasSuffix) }.sorted()
  }

  /// Returns the times that should be stored, once after each sweep.
  mutating func takeTimesToStore() -> [String: Int64]? { timesToStore.take() }

  /// Starts or stops counting a changed service's absence. `former` is the service as the last snapshot had it.
  private mutating func follow(_ former: Service, in names: MeshNames, at now: Int64) {
    let host: String = former.host
    let isAbsentNow = names.unclaimed[host] != nil
    guard isAbsentNow else {
      // If the log may have a time for the absence that has just ended, sweep at once, so that the time is removed.
      let mayBeStored = absentSince.removeValue(forKey: host).map { now - $0 >= Self.sweepInterval } ?? false
      if mayBeStored { lastSweep = nil }
      return
    }
    guard !former.isAbsent else { return }
    foundAbsent.remove(host)
    // Only names from registrations are retained for a while; a deleted object's name goes at once.
    absentSince[host] = former.origin == .registration ? now : now - Self.lifetime
  }

  /// Starts counting for the absent names that are new to this node, forgets those that are back or have no address, and works
  /// out which times to store. For a name that was found absent, the time in the log wins.
  private mutating func sweep(
    _ snapshot: MeshSnapshot, at now: Int64, _ stored: [String: Int64], _ hasAddress: (String) -> Bool
  ) {
    lastSweep = now
    let present = Set(snapshot.services.lazy.filter { !$0.isAbsent }.map(\.host)).union(snapshot.names.instanceHosts)
    for name in Set(snapshot.names.unclaimed.keys).union(stored.keys)
    where absentSince[name] == nil && PortRecord(name: name) == nil {
      absentSince[name] = now
      foundAbsent.insert(name)
    }
    absentSince = absentSince.filter { hasAddress($0.key) && !present.contains($0.key) }
    foundAbsent = foundAbsent.filter { absentSince[$0] != nil }
    for name in foundAbsent { absentSince[name] = stored[name] ?? absentSince[name] }
    timesToStore = absentSince.filter { now - $0.value >= Self.sweepInterval }
  }

  private func hasExpired(_ name: String, in names: MeshNames, at now: Int64) -> Bool {
    // A record of ports does not expire by time, but is freed with its host or once it is outdated.
    if let host = PortRecord(name: name)?.host { return names.unclaimed[host] == nil && names.portRecords[host] != name }
    return names.unclaimed[name] != nil && now - (absentSince[name] ?? now) >= Self.lifetime
  }

  /// The hosts removed from teams' ServiceEntries. Their addresses must be freed, or a team could exhaust the range.
  private mutating func abandoned(
    after replaced: [Service], in snapshot: MeshSnapshot, by teams: Set<String>, _ hasAddress: (String) -> Bool
  ) -> [String] {
    for service in replaced where service.origin == .serviceEntry && teams.contains(service.namespace) {
      hostsOfTeams.insert(service.host)
    }
    hostsOfTeams = hostsOfTeams.filter(hasAddress)
    if !hostsOfTeams.isEmpty { for service in snapshot.services { hostsOfTeams.remove(service.host) } }
    return Array(hostsOfTeams)
  }
}

extension Service {
  fileprivate var namesInAddressTable: [String] {
    origin == .registration ? [host, PortRecord(of: self).name] : [host]
  }
}
