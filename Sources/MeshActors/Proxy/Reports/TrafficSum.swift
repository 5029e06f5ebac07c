import Inspection
import Primitives

/// The recent traffic of a relay's group.
struct TrafficSum: Sendable, Codable {
  /// Versions of the rarely changing parts, which are omitted if the caller has them. Valid only at the issuing relay.
  struct Versions: Sendable, Codable, Hashable {
    var tables: Int?
    var events: Int?
  }

  struct Part: Sendable, Codable {
    /// The index in `tables` of the calls that `recent` refers to.
    var table: Int
    /// `RecentCalls`, packed.
    var recent: [UInt8]
  }

  var versions = Versions()
  var tables: [[ServiceCall?]]?
  var events: [ClusterEvent]?
  var parts: [Part] = []
  /// The parts of each node's report that cannot be added up, such as ejections and problems.
  var rest: [NodeName: TrafficReport] = [:]
  var refusals: [RecentRefusal] = []
  /// The milliseconds by which each node's wall clock is ahead of the relay's, which is `time`.
  var clockLeads: [NodeName: Int64] = [:]
  var time: UInt64 = 0

  init(of nodes: [(name: NodeName, traffic: NodeTraffic)], besides known: Versions, at milliseconds: UInt64) {
    var calls = CallSum()
    time = milliseconds
    for (name, traffic) in nodes {
      guard let report = traffic.report else { continue }
      if let recent = report.recent.flatMap({ try? RecentCalls(decoding: $0) }) { calls.add(recent, traffic.names) }
      refusals += report.refusals ?? []
      clockLeads[name] = traffic.clockLead
      rest[name] = report.troubles
    }
    refusals = RecentRefusal.merged(refusals)
    parts = calls.parts.map { Part(table: $0.table, recent: $0.recent.encode()) }
    let merged: [ClusterEvent] = ClusterEvent.merged(nodes.map(\.traffic.events))
    versions = Versions(tables: calls.tables.hashValue, events: merged.hashValue)
    if versions.tables != known.tables { tables = calls.tables }
    if versions.events != known.events { events = merged }
  }

  var isWithinLimits: Bool {
    var own = TrafficReport()
    own.events = events
    return own.isWithinLimits && rest.values.allSatisfy(\.isWithinLimits) && time < 1 << 62
      && clockLeads.values.allSatisfy { $0.magnitude < 1 << 62 }
  }
}

/// The state that a collector or relay caches about a node, so that the node need not resend it.
struct NodeTraffic: Sendable {
  private(set) var names: [ServiceCall?] = []
  private var namesVersion: UInt64?
  private(set) var events: [ClusterEvent] = []
  private(set) var eventsVersion: UInt64?
  var report: TrafficReport?
  private(set) var heard: Instant = .zero
  /// How far the node's clock was ahead at its last response, in milliseconds; nil if it has since missed a query.
  var clockLead: Int64?

  var question: TrafficQuestion {
    var question = TrafficQuestion()
    question.recent = true
    question.knownNames = namesVersion
    question.knownEvents = eventsVersion
    return question
  }

  mutating func take(_ new: TrafficReport, at now: Instant, wallMilliseconds: UInt64) {
    // Drop a report whose name table is unknown, because the response to another query has replaced it meanwhile.
    guard new.names != nil || new.namesVersion == namesVersion else { return }
    names = new.names ?? names
    namesVersion = new.namesVersion
    report = new
    heard = now
    clockLead = new.time.map { Int64(min($0, 1 << 60)) - Int64(min(wallMilliseconds, 1 << 60)) }
    // A restarted node begins a new event sequence. A version has the start time of its process above its lower 20 bits.
    if eventsVersion.map({ $0 >> 20 }) != new.eventsVersion.map({ $0 >> 20 }) { events = [] }
    if eventsVersion != new.eventsVersion { events = (events + (new.events ?? [])).suffix(ClusterRecord.eventsMax) }
    eventsVersion = new.eventsVersion
  }
}

extension TrafficReport {
  /// The parts of this report that tell of trouble; nil if there are none.
  fileprivate var troubles: TrafficReport? {
    let counts: [Int?] = [
      ejected?.count, missing?.count, allProblems.count, stoppedServices?.count, suspects?.services.count, flapping?.count,
      unreached?.count, returned?.count, stranded?.count, crashing?.count,
    ]
    guard counts.contains(where: { ($0 ?? 0) > 0 }) else { return nil }
    var kept = TrafficReport()
    kept.ejected = ejected
    kept.missing = missing
    kept.codedProblems = codedProblems
    kept.stoppedServices = stoppedServices
    kept.suspects = suspects
    kept.flapping = flapping
    kept.crashing = crashing
    kept.stranded = stranded
    kept.unreached = unreached
    kept.returned = returned
    return kept
  }
}
