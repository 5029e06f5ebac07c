import Primitives
import SnapshotModel

/// An endpoint chosen for one try. It stays good when the snapshot changes while the try runs.
public struct HostTicket: Hashable, Sendable {
  /// Index into the endpoints of the cluster that the balancer had when it chose.
  public let index: Int
  public var key: UInt64 { host.key }
  let host: SharedHost

  public static func == (a: HostTicket, b: HostTicket) -> Bool { a.index == b.index && a.key == b.key }
  public func hash(into hasher: inout Hasher) { hasher.combine(key) }
}

/// The endpoint for a try.
public enum Pick: Hashable, Sendable {
  case endpoint(HostTicket)
  /// The request's own destination.
  case originalDestination
  /// 503 UH.
  case none
}

/// The input of a pick, beside the balancer's own state.
public struct PickRequest: Sendable {
  /// From `HashPolicy`; nil without one.
  public var hash: UInt64?
  /// Endpoint keys of earlier tries to stay away from; empty when the policy does not avoid them.
  public var tried: [UInt64]
  /// A retry that may leave the nearest priority (`retryRemoteLocalities`).
  public var prefersRemote: Bool
  /// The endpoint of the request's session, to be taken while it is fit for requests.
  public var preferred: UInt64?
  /// Only `preferred` will do, healthy or not.
  public var insists = false

  public init(hash: UInt64? = nil, tried: [UInt64] = [], prefersRemote: Bool = false) {
    self.hash = hash
    self.tried = tried
    self.prefersRemote = prefersRemote
  }
}

/// The state of an endpoint on this node, for people.
package struct HostReport: Hashable, Sendable {
  package var key: UInt64
  package var active: Int
  package var isEjected: Bool
  package var isCooling: Bool
}

/// Chooses endpoints of one cluster for one worker. What is known of them is shared by all workers of the node; the
/// balancer itself is confined to its worker's thread.
public final class LoadBalancer {
  private var endpoints: [Endpoint] = []
  private var hosts: [SharedHost] = []
  private var load: CircuitBreakers
  private var hashing: HashTable?
  /// Whether `PickRequest.hash` decides.
  public var isSticky: Bool { hashing != nil }
  private var policy = LoadBalancerPolicy()
  private var outliers: OutlierPolicy?
  private var discovery = Cluster.Discovery.listed
  private var canaryWeight: Int?
  private var levels = PriorityLevels([], [], minHealthPercent: 0, warmup: nil, at: .zero)
  /// The state of `load` that `levels` were made from; nil asks for new ones.
  private var seen: UInt64?

  public init(_ cluster: Cluster, _ entry: LoadTable.Entry) {
    load = entry.load
    update(cluster, entry)
  }

  /// Takes the endpoints and policies of a new snapshot.
  public func update(_ cluster: Cluster, _ entry: LoadTable.Entry) {
    endpoints = cluster.endpoints
    let members = entry.members.of(cluster)
    hosts = members.hosts
    load = entry.load
    hashing = members.hashing
    policy = cluster.loadBalancer
    outliers = cluster.outlierDetection
    discovery = cluster.discovery
    canaryWeight = cluster.release?.weight
    seen = nil
  }

  private func refresh(at now: Instant) {
    let version = lend(&load) { load in
      load.sweepIfDue(hosts, outliers, at: now)
      return load.version
    }
    guard seen != version || now >= levels.validUntil else { return }
    levels = currentLevels(at: now)
    seen = version
  }

  @inline(never) private func currentLevels(at now: Instant) -> PriorityLevels {
    let least = outliers?.minHealthPercent ?? 0
    let warmup = policy.warmupInForce
    guard let canaryWeight else { return PriorityLevels(endpoints, hosts, minHealthPercent: least, warmup: warmup, at: now) }
    return PriorityLevels(endpoints, hosts, canaryWeight: canaryWeight, minHealthPercent: least, warmup: warmup, at: now)
  }

  // MARK: Choosing

  public func pick(_ request: PickRequest, now: Instant, random: inout SeededGenerator) -> Pick {
    if discovery == .originalDestination || hosts.isEmpty && policy.algorithm == .passthrough { return .originalDestination }
    refresh(at: now)
    if request.insists { return hosts.firstIndex { $0.key == request.preferred }.map(ticket) ?? .none }
    guard !levels.levels.isEmpty else { return .none }
    if let preferred = request.preferred, !request.tried.contains(preferred), let host = fitHost(preferred) {
      return ticket(host)
    }
    let sticky = hashing == nil ? nil : request.hash
    var level = 0
    if levels.levels.count > 1 {
      level = levels.level(taking: Int(sticky.map { $0 % 100 } ?? random.below(100)))
      if request.prefersRemote, !request.tried.isEmpty { level = min(level + 1, levels.levels.count - 1) }
    }
    if let sticky, let host = stickyHost(sticky, level: level) { return ticket(host) }
    var host = choose(in: level, &random)
    if !request.tried.isEmpty { host = avoid(request.tried, host, level: level, &random) }
    return ticket(host)
  }

  /// Whether a pick that avoids this endpoint would find a healthy one.
  public func hasHealthyEndpoint(besides key: UInt64?, at now: Instant) -> Bool {
    refresh(at: now)
    return levels.levels.contains { $0.members.contains { hosts[$0].key != key && endpoints[$0].health == .healthy } }
  }

  private func fitHost(_ key: UInt64) -> Int? {
    guard let host = hosts.firstIndex(where: { $0.key == key }) else { return nil }
    return levels.levels.contains { $0.members.contains(host) } ? host : nil
  }

  private func ticket(_ host: Int) -> Pick { .endpoint(HostTicket(index: host, host: hosts[host])) }

  private func stickyHost(_ hash: UInt64, level: Int) -> Int? {
    let members = levels.levels[level].members
    return hashing?.host(for: hash) { host in
      // Members ascend, and a level holds most hosts: a binary search beats a set.
      var low = 0
      var high = members.count
      while low < high {
        let middle = (low + high) / 2
        if members[middle] < host { low = middle + 1 } else { high = middle }
      }
      return low < members.count && members[low] == host
    }
  }

  private func choose(in level: Int, _ random: inout SeededGenerator) -> Int {
    let count = levels.levels[level].members.count
    guard count > 1 else { return levels.levels[level].members[0] }
    let chosen =
      switch policy.algorithm {
      case .leastRequest: leastRequest(levels.levels[level], &random)
      case .roundRobin: levels.levels[level].nextTurn(&random)
      case .random, .passthrough, .consistentHash:
        levels.levels[level].member(at: random.below(levels.levels[level].totalWeight))
      }
    return levels.levels[level].members[chosen]
  }

  /// The power of two choices (Mitzenmacher 1996): of two different endpoints drawn by weight, the one with fewer requests a
  /// unit of weight (Envoy's weight / active at a bias of 1); the first of equals, so that an idle cluster is shared by weight.
  private func leastRequest(_ level: PriorityLevels.Level, _ random: inout SeededGenerator) -> Int {
    let first = level.member(at: random.below(level.totalWeight))
    let firstWeight = level.weight(at: first)
    var point = random.below(level.totalWeight - firstWeight)
    if point >= level.start(at: first) { point += firstWeight }
    let second = level.member(at: point)
    let a = UInt64(hosts[level.members[first]].active) &* level.weight(at: second)
    let b = UInt64(hosts[level.members[second]].active) &* firstWeight
    return b < a ? second : first
  }

  /// Another host than those tried: a few more draws, then whichever is left, nearest priority first; else the one at hand.
  private func avoid(_ tried: [UInt64], _ drawn: Int, level: Int, _ random: inout SeededGenerator) -> Int {
    var host = drawn
    for _ in 0..<TrafficLimits.reselectionsMax {
      if !tried.contains(hosts[host].key) { return host }
      host = choose(in: level, &random)
    }
    if !tried.contains(hosts[host].key) { return host }
    for candidate in levels.levels[level].members where !tried.contains(hosts[candidate].key) { return candidate }
    for other in levels.levels {
      for candidate in other.members where !tried.contains(hosts[candidate].key) { return candidate }
    }
    return host
  }

  // MARK: Learning

  /// A try was sent to the endpoint.
  public func started(_ ticket: HostTicket) { ticket.host.began() }

  /// The try is over, however it ended. Once for each `started`.
  public func finished(_ ticket: HostTicket) { ticket.host.ended() }

  /// Reports a try's result for outlier detection; circuit-breaker overflow is none. Returns the cause when the endpoint is ejected.
  @discardableResult
  public func report(_ result: HostResult, _ ticket: HostTicket, now: Instant) -> EjectionCause? {
    lend(&load) { $0.report(result, ticket.host, outliers, hosts: hosts.count, at: now) }
  }

  // MARK: Looking in

  /// Endpoints as this node sees them, in the order of the cluster.
  package func reports(at now: Instant) -> [HostReport] {
    refresh(at: now)
    return hosts.map {
      HostReport(key: $0.key, active: $0.active, isEjected: $0.isEjected, isCooling: $0.rest(at: now) != nil)
    }
  }

  /// True while health is ignored because fewer endpoints than `minHealthPercent` are healthy.
  public var isPanicking: Bool { levels.isPanicking }
}

extension PriorityLevels.Level {
  /// Turn by turn; by weight when weights differ.
  fileprivate mutating func nextTurn(_ random: inout SeededGenerator) -> Int {
    guard cumulativeWeights.isEmpty else {
      if schedule == nil { schedule = EDFScheduler(weights: members.indices.map(weight), random: &random) }
      return schedule?.next() ?? 0
    }
    let now = turn ?? random.next()
    turn = now &+ 1
    return Int(now % UInt64(members.count))
  }
}

extension LoadBalancerPolicy {
  /// Slow start concerns round robin and least request only (Istio, DestinationRule).
  fileprivate var warmupInForce: Warmup? { algorithm == .roundRobin || algorithm == .leastRequest ? warmup : nil }
}
