import SnapshotModel

/// How long connecting to an endpoint may take.
struct ConnectTimeout: Equatable {
  /// Until the endpoint's host has accepted the connection.
  let forHost: Duration
  /// Until the handshake has ended, too.
  let total: Duration

  var waitsForRestart: Bool { total > forHost }
}

extension ConnectTimeout {
  init(_ total: Duration) { self.init(forHost: total, total: total) }

  /// Another node gets less time than is `written`, so that a call soon fails or goes to one of the other `endpoints`.
  init(written: Duration, isMesh: Bool, to endpoint: Endpoint?, among endpoints: [Endpoint]) {
    guard isMesh else {
      self.init(written)
      return
    }
    let isOfOtherSite = endpoint?.mesh?.site != nil
    // The borders need `connectToNode` and more to notice a silent link, and then try another.
    let usual = written == ConnectionPoolPolicy().connectTimeout && !isOfOtherSite ? ProxyLimits.connectToNode : written
    let short = endpoint?.health == .unreachable ? min(written, ProxyLimits.connectOutOfSight) : usual
    // The host of a node that restarts accepts connections, and the new process answers them. Giving up helps only if another node serves.
    let isServedElsewhere = endpoints.contains { $0.health == .healthy && $0.mesh?.address != endpoint?.mesh?.address }
    self.init(forHost: short, total: isServedElsewhere || isOfOtherSite ? short : written)
  }
}
