import Primitives
import SnapshotModel
import Traffic

/// The key of a connection pool: requests of different source identities, endpoints or kinds of security never share connections.
struct UpstreamKey: Hashable {
  enum Security: Hashable {
    case plain, mesh
    /// With all that it was opened with: what one cluster's settings admit, another's may not.
    case origination(serverName: String, tls: UpstreamTLS)
    /// With the certificate of the workload that has this number.
    case identified(UpstreamTLS, source: Int32)

    init(_ security: UpstreamSecurity) {
      switch security {
      case .plain, .transparent: self = .plain
      case .identified(let tls, _, let number): self = .identified(tls, source: number)
      case .mesh: self = .mesh
      case .gateway(let route, _): self = .origination(serverName: route.serverName, tls: .istioMutual())
      case .origination(let serverName, let tls), .carried(_, let serverName, let tls):
        self = .origination(serverName: serverName, tls: tls)
      }
    }
  }
  /// A number for the source workload; −1 where the identity does not matter (an application on this node).
  var source: Int32
  var endpoint: UInt64
  var security: Security
  /// False where one connection serves one request only.
  var allowsReuse = true
  /// Copies of requests have connections of their own.
  var isMirror = false
  /// See `ProxyLimits.sharedHeadBytes`.
  var isForLongHeads: Bool = false

  /// The key by which connections to the endpoint are counted, upgraded ones with the others.
  fileprivate var counted: UpstreamKey {
    var key = self
    key.allowsReuse = true
    return key
  }

  func hash(into hasher: inout Hasher) {
    // One word: the other parts seldom differ for one endpoint, and hashing is paid by every request.
    hasher.combine(endpoint ^ UInt64(truncatingIfNeeded: source) &* 0x9E37_79B9_7F4A_7C15)
  }

  /// A number for an address that is no endpoint of a snapshot. Keyed by the process: clients choose the host, and no client
  /// may find two that share connections.
  static func endpoint(_ host: String, _ port: UInt16) -> UInt64 {
    var hasher = Hasher()
    for byte in host.utf8 { hasher.combine(byte) }
    hasher.combine(port)
    return UInt64(bitPattern: Int64(hasher.finalize()))
  }
}

/// How long a connection lives, how much it carries, and the counters that it is in (`connectionPool`).
struct UpstreamTerms {
  var requestsMax = Int.max
  var idleTimeout = ProxyLimits.applicationIdle
  var maxDuration: Duration?
  /// The most streams on an HTTP/2 connection.
  var streamsMax = Int.max
  var keepAlive: HTTP2KeepAlive?
  /// The cluster's circuit breakers; nil for applications of this node and pass-through.
  let load: CircuitBreakers?
  /// Set for an application of this node that is called within limits.
  let limits: ApplicationLimits?

  init(_ policy: ConnectionPoolPolicy?, _ load: CircuitBreakers?, _ limits: ApplicationLimits?) {
    self.load = policy == nil ? nil : load
    self.limits = limits
    if let policy = policy ?? limits?.pool { use(policy) }
    if policy != nil, let limits { narrow(by: UpstreamTerms(nil, nil, limits)) }
  }

  private mutating func use(_ policy: ConnectionPoolPolicy) {
    requestsMax = policy.maxRequestsPerConnection ?? .max
    idleTimeout = policy.idleTimeout > .zero ? policy.idleTimeout : .seconds(3600)
    maxDuration = policy.maxConnectionDuration
    streamsMax = policy.maxConcurrentStreams ?? .max
    keepAlive = policy.http2KeepAlive
  }

  private mutating func narrow(by other: UpstreamTerms) {
    requestsMax = min(requestsMax, other.requestsMax)
    idleTimeout = min(idleTimeout, other.idleTimeout)
    maxDuration = [maxDuration, other.maxDuration].compactMap { $0 }.min()
    streamsMax = min(streamsMax, other.streamsMax)
    keepAlive = keepAlive ?? other.keepAlive
  }
}

/// The idle connections of one worker, newest first: an application that closes idle connections closes the oldest.
final class UpstreamPool {
  private var idle: [UpstreamKey: Shelf] = [:]

  /// The idle connections of one key. A class: taking one and giving it back changes no dictionary, which would allocate. There is
  /// one while any connection of the key is open, and who takes a connection remembers it.
  final class Shelf {
    fileprivate var connections: [HTTP1Upstream] = []
  }

  /// How long peers kept idle connections open, as far as they were seen to close one.
  private var closedAfter: [UpstreamKey: Duration] = [:]
  private(set) var count = 0
  /// Connections there are, busy ones included.
  private var open: [UpstreamKey: Int] = [:]

  /// An idle connection, if one is left that its peer has not closed.
  func take(_ key: UpstreamKey, now: Instant, mustBeFresh: Bool) -> HTTP1Upstream? {
    // A request that must not be done twice stays off connections that this peer is about to close.
    if mustBeFresh, let life = closedAfter[key], let newest = idle[key]?.connections.last,
      now - newest.idleSince + ProxyLimits.closeMargin >= life
    {
      return nil
    }
    guard let shelf = idle[key] else { return nil }
    while let connection = shelf.connections.popLast() {
      count -= 1
      if mustBeFresh || now - connection.idleSince > ProxyLimits.idleCheckAfter, connection.isStale() {
        learnClose(key, after: now - connection.idleSince)
        connection.close()
        continue
      }
      connection.shelf = shelf
      return connection
    }
    return nil
  }

  /// Notes that the peer closed a connection which had lain idle so long; the shortest time counts.
  func learnClose(_ key: UpstreamKey, after idle: Duration) {
    if closedAfter.count >= ProxyLimits.closingTimes { closedAfter.removeAll() }
    closedAfter[key] = min(closedAfter[key] ?? idle, idle)
  }

  private func shelf(for key: UpstreamKey) -> Shelf {
    if let known = idle[key] { return known }
    let shelf = Shelf()
    idle[key] = shelf
    return shelf
  }

  /// How many may lie idle in all.
  var capacity = ProxyLimits.idleUpstreams

  func give(_ connection: HTTP1Upstream) {
    let shelf = connection.shelf.take() ?? shelf(for: connection.key)
    guard count < capacity else { return connection.close() }
    count += 1
    connection.startIdleTimer()
    shelf.connections.append(connection)
  }

  func remove(_ connection: HTTP1Upstream) {
    guard let shelf = idle[connection.key], let index = shelf.connections.firstIndex(where: { $0 === connection }) else {
      return
    }
    shelf.connections.remove(at: index)
    count -= 1
  }

  func hasConnections(_ key: UpstreamKey) -> Bool { open[key.counted] != nil }
  func opened(_ key: UpstreamKey) { open[key.counted, default: 0] += 1 }
  func closed(_ key: UpstreamKey) {
    let key = key.counted
    guard let left = open[key] else { return }
    open[key] = left > 1 ? left - 1 : nil
    if left <= 1 { idle[key] = nil }
  }

  /// The idle connection that was used longest ago, to make room for another.
  func takeOldest(_ key: UpstreamKey) -> HTTP1Upstream? {
    guard let shelf = idle[key.counted], !shelf.connections.isEmpty else { return nil }
    count -= 1
    return shelf.connections.removeFirst()
  }

  /// Takes out one in so many of each endpoint's idle connections, at least one, those first that were used longest ago.
  func takeOldest(part: Int) -> [HTTP1Upstream] {
    var taken: [HTTP1Upstream] = []
    for shelf in idle.values where !shelf.connections.isEmpty {
      let share = max(1, shelf.connections.count / part)
      taken += shelf.connections.prefix(share)
      shelf.connections.removeFirst(share)
    }
    count -= taken.count
    return taken
  }

  func removeAll() -> [HTTP1Upstream] {
    defer {
      idle = [:]
      count = 0
    }
    return idle.values.flatMap(\.connections)
  }
}
