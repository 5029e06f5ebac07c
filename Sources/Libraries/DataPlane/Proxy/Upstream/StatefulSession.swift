import HTTPCodec
import SnapshotModel
import Traffic

/// Keeps a session with one endpoint (Gateway API, `sessionPersistence`). Used only for routes whose facts say so.
struct StatefulSession {
  let exchange: Exchange

  private var second: UInt64 { wallClockMilliseconds() / 1000 }

  /// The token of the session that the request belongs to.
  var token: SessionToken? { exchange.route?.session.flatMap { SessionToken(exchange.head, $0, now: second) } }

  /// The destination that has the session's endpoint, whatever its share is; else the one that was drawn.
  func join(_ drawn: ClusterIndex) -> ClusterIndex {
    guard case .forward(let destinations)? = exchange.route?.action, destinations.count > 1, let token = token else {
      return drawn
    }
    for (index, destination) in destinations.enumerated() {
      guard let cluster = destination.cluster, exchange.snapshot.clusters.indices.contains(cluster),
        exchange.snapshot.clusters[cluster].endpoints.contains(where: { $0.key == token.endpoint })
      else { continue }
      exchange.routing.plan.outcome = .forward(cluster: cluster, destination: index)
      if let table = exchange.routeTable { exchange.routing.facts = table.facts(of: exchange.routing.plan) }
      return cluster
    }
    return drawn
  }

  /// Tells the client where its session is, when that is new or has to be told anew.
  func keep(_ token: SessionToken?, at endpoint: UInt64) {
    guard let session = exchange.route?.session else { return }
    let goesOn = token?.endpoint == endpoint
    if goesOn, session.idleTimeout == nil {
      exchange.routing.stickyField = nil
      return
    }
    let now = second
    exchange.routing.stickyField = SessionToken(session, at: endpoint, after: goesOn ? token : nil, now: now).field(
      of: session, now: now)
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
