import HTTP2
import Networking
import Primitives
import SnapshotModel
import Traffic

/// Opens one worker's connections to upstreams, within their circuit breakers.
struct UpstreamConnector {
  let worker: Worker

  /// Begins to connect. Nil when the cluster has all the connections it may have, and this worker has one of them.
  func openUpstream(
    _ key: UpstreamKey, to address: SocketAddress, _ security: UpstreamSecurity, _ policy: ConnectionPoolPolicy?,
    _ load: CircuitBreakers?, _ limits: ApplicationLimits?, _ state: ServingState, preface: [UInt8] = [],
    from origin: CallOrigin = .node
  ) throws(ProxyError.ConnectFailure) -> HTTP1Upstream? {
    if !mayConnect(key, policy, load, limits) {
      // One that lies idle, but may not carry this request, makes room.
      guard let idle = worker.upstreams.takeOldest(key) else { return nil }
      idle.close()
      guard mayConnect(key, policy, load, limits) else { return nil }
    }
    var terms = UpstreamTerms(policy, load, limits)
    worker.counters.upstreamConnects += 1
    worker.counters.upstreamConnections += 1
    worker.upstreams.opened(key)
    do throws(ProxyError.ConnectFailure) {
      let stream = try upstreamStream(
        to: address, security, state, keepAlive: (policy ?? limits?.pool)?.keepAlive, from: origin)
      shorten(&terms, ofConnectionTo: address, security)
      let connection = HTTP1Upstream(stream, to: address, key: key, terms: terms, worker: worker)
      connection.preface = preface
      return connection
    } catch {
      upstreamClosed(key, terms)
      throw error
    }
  }

  /// A connection that lacks its client's address must not outlast the firewall's rule in a pool.
  private func shorten(_ terms: inout UpstreamTerms, ofConnectionTo address: SocketAddress, _ security: UpstreamSecurity) {
    guard case .transparent(let client) = security, TransparentProxy.hides(client, from: address, at: worker.loop.now) else {
      return
    }
    terms.maxDuration = min(terms.maxDuration ?? ProxyLimits.hiddenClientConnection, ProxyLimits.hiddenClientConnection)
  }

  /// Counts a connection wherever there is a limit; false, and nothing counted, when one is reached.
  func mayConnect(
    _ key: UpstreamKey, _ policy: ConnectionPoolPolicy?, _ load: CircuitBreakers?, _ limits: ApplicationLimits?
  ) -> Bool {
    let isFirst = !worker.upstreams.hasConnections(key)
    if let policy, let load, !load.openConnection(policy, isFirst: isFirst) { return false }
    guard let limits, !limits.load.openConnection(limits.pool, isFirst: isFirst) else { return true }
    if policy != nil { load?.closedConnection() }
    return false
  }

  func upstreamClosed(_ key: UpstreamKey, _ terms: UpstreamTerms) {
    worker.counters.upstreamConnections -= 1
    worker.upstreams.closed(key)
    closed(terms.load)
    closed(terms.limits?.load)
  }

  private func closed(_ load: CircuitBreakers?) {
    load?.closedConnection()
    worker.connectionQueues.wakeNext(of: load)
  }

  /// A place on a connection to the endpoint. Nil where a connection has to be opened.
  func http2Upstream(_ key: UpstreamKey, for observer: any UpstreamObserver) -> HTTP2Upstream? {
    let now = worker.loop.now
    guard let best = lend(&worker.http2Upstreams, to: { $0.connection(for: key, at: now) }) else { return nil }
    return lend(&worker.http2Upstreams) { $0.needsRelief(best, at: now) } ? nil : best.reserve(for: observer)
  }

  /// Opens a connection, and returns a place. Unless that `isReady`, its observer is told when it is. Nil when the cluster has
  /// all the connections it may have.
  func openHTTP2Upstream(
    _ key: UpstreamKey, to address: SocketAddress, _ security: UpstreamSecurity, _ policy: ConnectionPoolPolicy?,
    _ load: CircuitBreakers?, _ limits: ApplicationLimits?, _ state: ServingState, within timeout: Duration,
    preface: [UInt8] = [], from origin: CallOrigin = .node,
    for observer: any UpstreamObserver
  ) throws(ProxyError.ConnectFailure) -> HTTP2Upstream? {
    func open(within timeout: Duration) throws(ProxyError.ConnectFailure) -> HTTP2UpstreamConnection? {
      guard mayConnect(key, policy, load, limits) else { return nil }
      var terms = UpstreamTerms(policy, load, limits)
      // Between nodes a connection is only ended by its peer's leaving, or by lying idle for as long as its cluster says.
      if key.security == .mesh, policy == nil { terms.idleTimeout = ProxyLimits.meshIdle }
      worker.counters.upstreamConnects += 1
      worker.counters.upstreamConnections += 1
      worker.upstreams.opened(key)
      do throws(ProxyError.ConnectFailure) {
        let stream = try upstreamStream(
          to: address, security, state, for: .http2, keepAlive: (policy ?? limits?.pool)?.keepAlive, from: origin)
        shorten(&terms, ofConnectionTo: address, security)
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
    guard let busy = best, now < busy.bulkUntil else {
      let burdened = worker.http2Upstreams.burdened(for: key)
      guard let opened = try open(within: timeout) else { return burdened.first?.reserve(for: observer) }
      for connection in burdened where connection.session.isWorn { connection.retire() }
      return opened.reserve(for: observer)
    }
    // The new connection is for later calls: a handshake on a full line would delay this one more than the bulk stream does.
    busy.nextRelief = now + ProxyLimits.connectBesideBulk
    _ = try? open(within: ProxyLimits.connectBesideBulk)
    return busy.reserve(for: observer)
  }
}
