import Primitives
import SnapshotModel
import Traffic

/// An upstream connection's lifetime and request limits, and the circuit breakers that count it (`connectionPool`).
struct UpstreamConnectionLimits {
  var requestsMax = Int.max
  var idleTimeout = ProxyLimits.applicationIdle
  var maxDuration: Duration?
  /// The most streams on an HTTP/2 connection.
  var streamsMax = Int.max
  var keepAlive: HTTP2KeepAlive?
  private(set) var tcpKeepAlive: TCPKeepAlive?
  let clusterConnectionsMax: Int?
  /// The cluster's circuit breakers; nil for applications of this node and pass-through.
  let load: CircuitBreakers?
  /// The inbound connection limits, if the upstream is a local application that has any.
  let limits: ApplicationLimits?
  /// The `InboundTarget.endpoint` of the upstream if it is a local application. It is set even if the application has no limits yet.
  let application: UInt64?

  init(_ policy: ConnectionPoolPolicy?, _ load: CircuitBreakers?, _ limits: ApplicationLimits?, application: UInt64? = nil) {
    self.application = application
    self.load = policy == nil ? nil : load
    self.limits = limits
    clusterConnectionsMax = policy?.maxConnections
    // If both the cluster and the application have settings, the stricter of each limit applies.
    if let policy = policy ?? limits?.pool { use(policy) }
    if policy != nil, let limits { narrow(by: UpstreamConnectionLimits(nil, nil, limits)) }
  }

  /// The terms of a connection for tunnels, whose limits apply to each tunnel instead.
  init(forTunnelsTo endpoint: Endpoint, _ policy: ConnectionPoolPolicy?) {
    self.init(nil, nil, nil)
    idleTimeout = ProxyLimits.meshIdle
    guard endpoint.mesh?.site == nil else { return }
    keepAlive = policy?.http2KeepAlive
    tcpKeepAlive = policy?.keepAlive
  }

  private mutating func use(_ policy: ConnectionPoolPolicy) {
    requestsMax = policy.maxRequestsPerConnection ?? .max
    idleTimeout = policy.idleTimeout > .zero ? policy.idleTimeout : .seconds(3600)
    maxDuration = policy.maxConnectionDuration
    streamsMax = policy.maxConcurrentStreams ?? .max
    keepAlive = policy.http2KeepAlive
    tcpKeepAlive = policy.keepAlive
  }

  private mutating func narrow(by other: UpstreamConnectionLimits) {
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

  /// The idle connections of one key. It is a class, so that taking and returning one needs no allocating dictionary update. It
  /// lives while any connection of the key is open, and connections in use keep a reference to it.
  final class Shelf {
    fileprivate var connections: [HTTP1Upstream] = []
  }

  private var idleLimits: [UpstreamKey: ServerIdleLimit] = [:]
  private(set) var count = 0
  /// The number of open connections, including busy ones.
  private var open: [UpstreamKey: Int] = [:]
  /// The number of those that belong to a `ConnectionLogin`.
  private var openForLogins: Int = 0
  private var lastLogin: UInt32 = 0
  var all: [ObjectIdentifier: HTTP1Upstream] = [:]
  /// The generation of the latest state that changed the limits of any pool.
  var limitsSince: UInt64 = 0
  /// The open tunnels for TLS that an application on another node terminates. Nothing else retains them.
  private var carriers: [ObjectIdentifier: TLSCarrier] = [:]

  /// An idle connection, if one is left that its peer has not closed.
  func take(_ key: UpstreamKey, now: Instant, mustBeFresh: Bool) -> HTTP1Upstream? {
    guard let shelf = idle[key] else { return nil }
    if mustBeFresh, !idleLimits.isEmpty, !keepsClearOfIdleLimit(shelf, of: key, at: now) { return nil }
    while let connection = shelf.connections.popLast() {
      count -= 1
      if mustBeFresh || now - connection.idleSince > ProxyLimits.idleCheckAfter, connection.isStale() {
        connection.noteIdleClose()
        connection.close()
        continue
      }
      connection.shelf = shelf
      return connection
    }
    return nil
  }

  /// Whether a request that must not be done twice may have the newest connection, which the server could be about to close.
  ///
  /// If not, the request opens another. So the newest is closed, and the oldest stays to show whether the limit is true.
  @inline(never) private func keepsClearOfIdleLimit(_ shelf: Shelf, of key: UpstreamKey, at now: Instant) -> Bool {
    guard let limit = idleLimits[key], let oldest = shelf.connections.first, let newest = shelf.connections.last,
      limit.isNear(after: now - newest.idleSince)
    else { return true }
    let openFor: Duration = now - oldest.idleSince
    if limit.hasExpired(at: now) {
      idleLimits[key] = nil
    } else if limit.isDisproved(byOpenFor: openFor), !oldest.isStale() {
      idleLimits[key] = limit.corrected(byOpenFor: openFor)
    }
    guard idleLimits[key]?.isNear(after: now - newest.idleSince) == true else { return true }
    if newest !== oldest {
      shelf.connections.removeLast()
      count -= 1
      newest.close()
    }
    return false
  }

  /// Notes that the peer closed a connection which had brought so many responses, and then lain idle for so long.
  func learnClose(_ key: UpstreamKey, after idle: Duration, responses: Int, at now: Instant) {
    guard ServerIdleLimit.isTimeout(closedAfter: idle, responses: responses) else { return }
    if idleLimits.count >= ProxyLimits.closingTimes { idleLimits = [:] }
    idleLimits[key, default: ServerIdleLimit(closedAfter: idle, at: now)].noteClose(after: idle, at: now)
  }

  /// A server that refuses connections has stopped, and that is why it closed its connections.
  func serverStopped(_ key: UpstreamKey) { idleLimits[key] = idleLimits[key]?.afterStop }

  private func shelf(for key: UpstreamKey) -> Shelf {
    if let known = idle[key] { return known }
    let shelf = Shelf()
    idle[key] = shelf
    return shelf
  }

  /// The maximum total number of idle connections.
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

  func add(_ carrier: TLSCarrier) { carriers[ObjectIdentifier(carrier)] = carrier }
  func remove(_ carrier: TLSCarrier) { carriers[ObjectIdentifier(carrier)] = nil }
  func closeCarriers() { for carrier in Array(carriers.values) { carrier.close() } }

  /// A number for a client that logs in; nil if such clients have too many connections.
  func newLogin() -> UInt32? {
    guard openForLogins < ProxyLimits.connectionsOfLogins, lastLogin < .max else { return nil }
    lastLogin += 1
    return lastLogin
  }

  func hasConnections(_ key: UpstreamKey) -> Bool { open[key.counted.withoutLogin] != nil }

  func opened(_ key: UpstreamKey) {
    open[key.counted, default: 0] += 1
    guard key.login != 0 else { return }
    openForLogins += 1
    opened(key.withoutLogin)
  }

  func closed(_ key: UpstreamKey) {
    if key.login != 0 {
      openForLogins -= 1
      closed(key.withoutLogin)
    }
    let key = key.counted
    guard let left = open[key] else { return }
    open[key] = left > 1 ? left - 1 : nil
    if left <= 1 { idle[key] = nil }
  }

  /// The idle connection that was used longest ago, to make room for another. Those of logins go last.
  func takeOldest(_ key: UpstreamKey) -> HTTP1Upstream? {
    let key = key.counted.withoutLogin
    var shelf = idle[key]
    if openForLogins > 0, shelf?.connections.isEmpty != false {
      shelf = idle.first { $0.key.withoutLogin == key && !$0.value.connections.isEmpty }?.value
    }
    guard let shelf, !shelf.connections.isEmpty else { return nil }
    count -= 1
    return shelf.connections.removeFirst()
  }

  /// Removes 1 in `part` of each endpoint's idle connections (at least one), least recently used first.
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
