import HTTPCodec
import SnapshotModel
import Traffic

/// Implements sticky sessions (Gateway API, `sessionPersistence`), only for routes that enable them.
struct StatefulSession {
  let exchange: Exchange

  private var second: UInt64 { wallClockMilliseconds() / 1000 }

  /// The token of the session that the request belongs to.
  var token: SessionToken? { exchange.route?.session.flatMap { SessionToken(exchange.head, $0, now: second) } }

  /// The destination that contains the session's endpoint, regardless of weight; nil keeps the weighted random choice.
  var destination: (cluster: ClusterIndex, index: Int)? {
    guard case .forward(let destinations)? = exchange.route?.action, destinations.count > 1, let token else { return nil }
    for (index, destination) in destinations.enumerated() {
      guard let cluster = destination.cluster, exchange.snapshot.clusters.indices.contains(cluster) else { continue }
      if exchange.snapshot.clusters[cluster].endpoints.contains(where: { $0.key == token.endpoint }) { return (cluster, index) }
    }
    return nil
  }

  /// A new session token for the response; nil if the client's token is still valid.
  func field(after token: SessionToken?, at endpoint: UInt64) -> [UInt8]? {
    let goesOn = token?.endpoint == endpoint
    guard let session = exchange.route?.session, !goesOn || session.idleTimeout != nil else { return nil }
    let now = second
    return SessionToken(session, at: endpoint, after: goesOn ? token : nil, now: now).field(of: session, now: now)
  }

  /// Adds the cookie or header of the balancer or the session.
  func addSticky(_ value: [UInt8], to headers: inout HeaderBlock) {
    if exchange.routing.facts.hasSession, let session = exchange.route?.session, session.carrier == .header {
      if let name = HeaderName(bytes: session.name) { headers.set(name, value) }
    } else {
      headers.add(Names.setCookie, value)
    }
  }
}
