import HTTP2
import Primitives

/// One worker thread's upstream HTTP/2 connections. It opens an extra one only if the existing ones are at the peer's stream
/// limit, are all degraded (`isBurdened`), or all carry bulk streams to another node.
struct HTTP2UpstreamPool {
  private var connections: [UpstreamKey: [HTTP2UpstreamConnection]] = [:]
  /// Connections that take no more requests, but are still affected by changes of trust and of the paths to a site.
  private var retired: [ObjectIdentifier: HTTP2UpstreamConnection] = [:]

  /// Picks a connection for a request: at best an established one without a bulk stream, then one with such a stream, and last
  /// one that is still connecting. Clusters share the connections to a node, so one still connecting takes only requests with
  /// the same connect `timeout`.
  func connection(for key: UpstreamKey, at now: Instant, within timeout: Duration? = nil) -> HTTP2UpstreamConnection? {
    guard let candidates = connections[key] else { return nil }
    var best: HTTP2UpstreamConnection?
    for connection in candidates where connection.hasRoom && !connection.isBurdened {
      if connection.isReady, now >= connection.bulkUntil { return connection }
      if !connection.isReady, connection.isMesh, connection.timeout != timeout { continue }
      if best == nil || (connection.isReady && best?.isReady == false) { best = connection }
    }
    return best
  }

  /// The endpoint's limit of concurrent streams, if its connections have learnt it.
  func streamLimit(of key: UpstreamKey) -> UInt32? { connections[key]?.map(\.session.peerStreamLimit).min() }

  func burdened(for key: UpstreamKey) -> [HTTP2UpstreamConnection] {
    connections[key]?.filter { $0.hasRoom && $0.isBurdened } ?? []
  }

  /// Whether to open a further connection for small calls, since the best one carries a bulk stream.
  func needsRelief(_ best: HTTP2UpstreamConnection, at now: Instant) -> Bool {
    guard now < best.bulkUntil, now >= best.nextRelief, let all = connections[best.key] else { return false }
    return all.count < ProxyLimits.connectionsBesideBulk && all.allSatisfy(\.isReady)
  }

  /// The limits with which a new connection begins.
  func limits(for key: UpstreamKey, isToSite: Bool) -> HTTP2Limits {
    var limits: HTTP2Limits = key.isMesh ? .mesh : .upstream
    if isToSite {
      limits.streamWindow = ProxyLimits.streamWindowOfSite
      limits.limitsFlight = true
    }
    if let known = streamLimit(of: key) { limits.streamsBeforeSettings = min(limits.streamsBeforeSettings, max(1, known)) }
    return limits
  }

  mutating func add(_ connection: HTTP2UpstreamConnection) { connections[connection.key, default: []].append(connection) }

  mutating func retire(_ connection: HTTP2UpstreamConnection) {
    remove(connection)
    retired[ObjectIdentifier(connection)] = connection
  }

  mutating func remove(_ connection: HTTP2UpstreamConnection) {
    retired[ObjectIdentifier(connection)] = nil
    guard let index = connections[connection.key]?.firstIndex(where: { $0 === connection }) else { return }
    connections[connection.key]?.remove(at: index)
    if connections[connection.key]?.isEmpty == true { connections[connection.key] = nil }
  }

  var all: [HTTP2UpstreamConnection] { connections.values.flatMap { $0 } + retired.values }

  mutating func removeAll() -> [HTTP2UpstreamConnection] {
    defer {
      connections = [:]
      retired = [:]
    }
    return all
  }
}
