import Primitives
import SnapshotModel

/// An endpoint chosen for one attempt. It stays valid if the snapshot changes during the attempt.
public struct PickResult: Hashable, Sendable {
  /// Index into the endpoints of the cluster that the balancer had when it chose.
  public let index: Int
  public var key: UInt64 { host.key }
  let host: SharedHost

  public static func == (a: PickResult, b: PickResult) -> Bool { a.index == b.index && a.key == b.key }
  public func hash(into hasher: inout Hasher) { hasher.combine(key) }
}

/// The outcome of choosing an endpoint for an attempt.
public enum Pick: Hashable, Sendable {
  case endpoint(PickResult)
  /// The request's own destination.
  case originalDestination
  /// 503 UH.
  case none
}

/// The input of a pick, beside the balancer's own state.
public struct PickRequest: Sendable {
  /// From `HashPolicy`; nil without one.
  public var hash: UInt64?
  /// The keys of the endpoints of earlier attempts, to be avoided; empty if the retry policy does not avoid them.
  public var tried: [UInt64]
  /// A retry that may leave the nearest priority (`retryRemoteLocalities`).
  public var prefersRemote: Bool
  /// The endpoint of the request's sticky session, which is chosen as long as it is eligible.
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
  /// Whether the balancer picks endpoints by `PickRequest.hash`.
  public var isSticky: Bool { hashing != nil }
  private var policy = LoadBalancerPolicy()
  private var outliers: OutlierPolicy?
  private var discovery = Cluster.Discovery.listed
  private var canaryWeight: Int?
  private var levels = PriorityLevels([], [], minHealthPercent: 0, warmup: nil, at: .zero)
  /// The version of `load` from which `levels` were built; nil forces a rebuild.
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

  /// Takes the session's endpoint if it is fit. Otherwise it chooses a priority level, and there an endpoint: by the request's
  /// hash if the policy has one, or else by the algorithm, avoiding the endpoints of earlier attempts.
  public func pick(_ request: PickRequest, now: Instant, random: inout SeededGenerator) -> Pick {
    if discovery == .originalDestination || (hosts.isEmpty && policy.algorithm == .passthrough) { return .originalDestination }
    refresh(at: now)
    if request.insists { return hosts.firstIndex { $0.key == request.preferred }.map(picked) ?? .none }
    guard !levels.levels.isEmpty else { return .none }
    if let preferred = request.preferred, !request.tried.contains(preferred), let host = fitHost(preferred) {
      return picked(host)
    }
    let stickyHash = hashing == nil ? nil : request.hash
    var level = 0
    if levels.levels.count > 1 {
      level = levels.level(taking: Int(stickyHash.map { $0 % 100 } ?? random.below(100)))
      if request.prefersRemote, !request.tried.isEmpty { level = min(level + 1, levels.levels.count - 1) }
    }
    if let stickyHash, let host = stickyHost(stickyHash, level: level) { return picked(host) }
    var host = choose(in: level, &random)
    if !request.tried.isEmpty { host = avoid(request.tried, host, level: level, &random) }
    return picked(host)
  }

  /// Whether there is a healthy endpoint besides this one. Endpoints behind the same mesh port do not count, as they fall silent together.
  public func hasHealthyEndpoint(besides avoided: Endpoint?, at now: Instant) -> Bool {
    refresh(at: now)
    func isOther(_ endpoint: Endpoint) -> Bool {
      guard endpoint.key != avoided?.key else { return false }
      guard let own = avoided?.mesh, own.isOfNode, let other = endpoint.mesh else { return true }
      return (other.address, other.port) != (own.address, own.port)
    }
    return levels.levels.contains { $0.members.contains { endpoints[$0].health == .healthy && isOther(endpoints[$0]) } }
  }

  private func fitHost(_ key: UInt64) -> Int? {
    guard let host = hosts.firstIndex(where: { $0.key == key }) else { return nil }
    return levels.levels.contains { $0.members.contains(host) } ? host : nil
  }

  private func picked(_ host: Int) -> Pick { .endpoint(PickResult(index: host, host: hosts[host])) }

  private func stickyHost(_ hash: UInt64, level: Int) -> Int? {
    let members = levels.levels[level].members
    return hashing?.host(for: hash) { host in
      // `members` is sorted and usually contains most hosts, so a binary search is cheaper than a set.
      let low = members.partitionPoint { $0 < host }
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

  /// Power of two choices (Mitzenmacher 1996): draws two distinct endpoints by weight, and picks the one with fewer active
  /// requests per unit of weight (Envoy's bias of 1). The first wins ties, so an idle cluster follows the weights.
  private func leastRequest(_ level: PriorityLevels.Level, _ random: inout SeededGenerator) -> Int {
    let first = level.member(at: random.below(level.totalWeight))
    let firstWeight = level.weight(at: first)
    // The second draw skips the first endpoint's range of weight.
    var point = random.below(level.totalWeight - firstWeight)
    if point >= level.start(at: first) { point += firstWeight }
    let second = level.member(at: point)
    // Compare requests per weight without dividing, by multiplying each count with the other's weight.
    let firstLoad = UInt64(hosts[level.members[first]].active) &* level.weight(at: second)
    let secondLoad = UInt64(hosts[level.members[second]].active) &* firstWeight
    return secondLoad < firstLoad ? second : first
  }

  /// Picks a host not yet tried: a few more draws, then any that is left, nearest priority first. Falls back to `drawn`.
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

  /// Records that an attempt was sent to the endpoint.
  public func started(_ pick: PickResult) { pick.host.began() }

  /// Records the end of an attempt, whatever its result. Call it once for each `started`.
  public func finished(_ pick: PickResult) { pick.host.ended() }

  /// Reports an attempt's result for outlier detection, excluding circuit breaker overflow. Returns the cause of an ejection.
  @discardableResult
  public func report(_ result: HostResult, _ pick: PickResult, now: Instant) -> EjectionCause? {
    lend(&load) { $0.report(result, pick.host, outliers, hosts: hosts.count, at: now) }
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
  /// Round robin, weighted if the weights differ.
  fileprivate mutating func nextTurn(_ random: inout SeededGenerator) -> Int {
    guard cumulativeWeights.isEmpty else {
      if schedule == nil { schedule = EDFScheduler(weights: members.indices.map(weight), random: &random) }
      return schedule?.next() ?? 0
    }
    let currentTurn = turn ?? random.next()
    turn = currentTurn &+ 1
    return Int(currentTurn % UInt64(members.count))
  }
}

extension LoadBalancerPolicy {
  /// Slow start concerns round robin and least request only (Istio, DestinationRule).
  fileprivate var warmupInForce: Warmup? { algorithm == .roundRobin || algorithm == .leastRequest ? warmup : nil }
}
