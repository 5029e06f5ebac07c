import HTTP2
import Networking
import Primitives
import SnapshotModel
import Traffic

/// Opens one worker's connections to upstreams, within their circuit breakers.
struct UpstreamConnector {
  let worker: Worker

  /// Begins to connect for a request. Unless the upstream is ready at once, the observer is told when it is.
  /// Returns nil if the cluster is at its connection limit. A worker's first connection to an endpoint is exempt from that limit.
  func openUpstream(
    _ key: UpstreamKey, to address: SocketAddress, _ security: UpstreamSecurity, _ terms: UpstreamConnectionLimits,
    _ state: ServingState, http2: Bool, within timeout: Duration, preface: [UInt8] = [], from origin: CallOrigin = .node,
    for observer: any UpstreamObserver
  ) throws(ProxyError.ConnectFailure) -> (upstream: any Upstream, isReady: Bool)? {
    if http2 {
      let place = try openHTTP2Upstream(
        key, to: address, security, terms, state, within: timeout, preface: preface, from: origin, for: observer)
      return place.map { ($0, $0.isReady) }
    }
    if !countConnection(key, terms) {
      // Evict the oldest idle connection to stay within the limit.
      guard let idle = worker.upstreams.takeOldest(key) else { return nil }
      idle.close()
      guard countConnection(key, terms) else { return nil }
    }
    var terms = terms
    var connection: HTTP1Upstream?
    do throws(ProxyError.ConnectFailure) {
      let stream = try upstreamStream(to: address, security, state, keepAlive: terms.tcpKeepAlive, from: origin)
      shorten(&terms, ofConnectionTo: address, security, state)
      let made = HTTP1Upstream(stream, to: address, key: key, terms: terms, worker: worker)
      connection = made
      made.preface = preface
      worker.upstreams.all[ObjectIdentifier(made)] = made
      try made.open(for: observer, within: timeout)
      return (made, false)
    } catch {
      if let connection { connection.cancel() } else { upstreamClosed(key, terms) }
      throw error
    }
  }

  /// Drains the connections opened under the old limits, so that a change also applies to ongoing traffic.
  ///
  /// - Parameter clusters: identifies the circuit breakers of the clusters whose `connectionPool` has changed.
  func retireConnections(of clusters: Set<ObjectIdentifier>, after old: ServingState) {
    let applications = worker.state.applications(withOtherLimitsThanIn: old)
    if clusters.isEmpty, applications.isEmpty { return }
    func isOutdated(_ terms: UpstreamConnectionLimits) -> Bool {
      terms.application.map(applications.contains) == true || terms.load.map { clusters.contains(ObjectIdentifier($0)) } == true
    }
    worker.upstreams.limitsSince = worker.state.generation
    for connection in worker.upstreams.all.values where isOutdated(connection.terms) { connection.retire() }
    for connection in worker.http2Upstreams.all where isOutdated(connection.terms) { connection.retire() }
  }

  /// Ends the connections that were kept for a client's `ConnectionLogin`.
  func retireConnections(ofLogin login: UInt32) {
    for connection in worker.upstreams.all.values.filter({ $0.key.login == login }) { connection.retire() }
    for connection in worker.http2Upstreams.all where connection.key.login == login { connection.retire() }
  }

  private func shorten(
    _ terms: inout UpstreamConnectionLimits, ofConnectionTo address: SocketAddress, _ security: UpstreamSecurity,
    _ state: ServingState
  ) {
    // A request that began before the limits changed must not return its connection to the pool.
    if state.generation < worker.upstreams.limitsSince { terms.requestsMax = 1 }
    // If a firewall rule prevents using the client's address, limit the connection's life so it does not outlast that rule.
    guard case .transparent(let client) = security, TransparentProxy.hides(client, from: address, at: worker.loop.now) else {
      return
    }
    terms.maxDuration = min(terms.maxDuration ?? ProxyLimits.hiddenClientConnection, ProxyLimits.hiddenClientConnection)
  }

  /// Counts a connection until `upstreamClosed`. Returns false, and counts nothing, if a limit is reached.
  private func countConnection(_ key: UpstreamKey, _ terms: UpstreamConnectionLimits) -> Bool {
    let isFirst = !worker.upstreams.hasConnections(key)
    let policy = ConnectionPoolPolicy(maxConnections: terms.clusterConnectionsMax)
    if terms.load?.openConnection(policy, isFirst: isFirst) == false { return false }
    if let limits = terms.limits, !limits.load.openConnection(limits.pool, isFirst: isFirst) {
      terms.load?.closedConnection()
      return false
    }
    worker.counters.upstreamConnects += 1
    worker.counters.upstreamConnections += 1
    worker.upstreams.opened(key)
    return true
  }

  func upstreamClosed(_ key: UpstreamKey, _ terms: UpstreamConnectionLimits) {
    worker.counters.upstreamConnections -= 1
    worker.upstreams.closed(key)
    closed(terms.load)
    closed(terms.limits?.load)
  }

  private func closed(_ load: CircuitBreakers?) {
    load?.closedConnection()
    worker.connectionQueues.wakeNext(of: load)
  }

  /// Reserves a stream on an existing connection to the endpoint; nil if a new connection is needed.
  func http2Upstream(_ key: UpstreamKey, for observer: any UpstreamObserver) -> HTTP2Upstream? {
    let now = worker.loop.now
    guard let best = lend(&worker.http2Upstreams, to: { $0.connection(for: key, at: now) }) else { return nil }
    return lend(&worker.http2Upstreams) { $0.needsRelief(best, at: now) } ? nil : best.reserve(for: observer)
  }

  /// Opens a connection and reserves a stream on it. Unless that `isReady`, its observer is notified later. Nil if the cluster is
  /// at its connection limit.
  func openHTTP2Upstream(
    _ key: UpstreamKey, to address: SocketAddress, _ security: UpstreamSecurity, _ terms: UpstreamConnectionLimits,
    _ state: ServingState, within timeout: Duration, preface: [UInt8] = [], from origin: CallOrigin,
    for observer: any UpstreamObserver
  ) throws(ProxyError.ConnectFailure) -> HTTP2Upstream? {
    func open(within timeout: Duration) throws(ProxyError.ConnectFailure) -> HTTP2UpstreamConnection? {
      guard countConnection(key, terms) else { return nil }
      var terms = terms
      if !key.allowsReuse {
        terms.requestsMax = 1
        terms.streamsMax = 1
      }
      do throws(ProxyError.ConnectFailure) {
        let stream = try upstreamStream(to: address, security, state, for: .http2, keepAlive: terms.tcpKeepAlive, from: origin)
        shorten(&terms, ofConnectionTo: address, security, state)
        let connection = HTTP2UpstreamConnection(
          stream, to: address, by: security.meshRoute, key: key, terms: terms, worker: worker)
        connection.preface = preface
        try connection.open(within: timeout)
        worker.http2Upstreams.add(connection)
        return connection
      } catch {
        upstreamClosed(key, terms)
        throw error
      }
    }
    let now = worker.loop.now
    let best = worker.http2Upstreams.connection(for: key, at: now, within: timeout)
    if let best, !best.isReady { return best.reserve(for: observer) }
    // Unless the best connection carries a bulk stream, the request gets a new one. At the limit, a burdened
    // connection has to do.
    guard let busy = best, now < busy.bulkUntil else {
      let burdened = worker.http2Upstreams.burdened(for: key)
      guard let opened = try open(within: timeout) else { return burdened.first?.reserve(for: observer) }
      for connection in burdened where connection.session.isWorn { connection.retire() }
      return opened.reserve(for: observer)
    }
    // The new connection is for later calls: a handshake on a saturated link would delay this one more than the bulk stream.
    busy.nextRelief = now + ProxyLimits.connectBesideBulk
    _ = try? open(within: ProxyLimits.connectBesideBulk)
    return busy.reserve(for: observer)
  }
}
