import Networking
import Primitives

/// Connections that do not end by themselves: sessions of a database, links between its members, streams.
extension Worker {
  /// Without the mesh, these would break as the address leaves its host.
  func endConnections(toMoved addresses: [String]) {
    let moved = Set(addresses.compactMap { IPAddress($0) })
    for connection in Array(clientConnections) where connection.caller.callsWorkload {
      if connection.caller.localAddress.ip.map({ moved.contains($0.unmapped) }) == true { connection.close() }
    }
  }

  /// The calls at a workload of this node that are not worth waiting for.
  func lastingCalls(to workload: String) -> Int {
    guard let local = state.localWorkload(key: workload) else { return 0 }
    func isLasting(_ admission: InboundAdmission?, since began: Instant, after limit: Duration) -> Bool {
      admission != nil && loop.now - began >= limit && admission?.localWorkload(in: state) == local
    }
    return clientConnections.reduce(0) { count, connection in
      if let forwarding = connection as? TCPForwarding {
        return count
          + (isLasting(forwarding.inboundAdmission, since: forwarding.began, after: ProxyLimits.lastingConnection) ? 1 : 0)
      }
      return count
        + connection.exchanges.count { exchange in
          let limit = exchange.phase == .tunnel ? ProxyLimits.lastingConnection : ProxyLimits.lastingResponse
          return (exchange.phase == .tunnel || exchange.phase == .responding)
            && isLasting(exchange.inboundAdmission, since: exchange.info.began, after: limit)
        }
    }
  }

  /// Those of workloads that have been detached, as far as they can be told from others.
  var leftoverConnections: Int {
    clientConnections.count(where: { connection in
      if state.endings.spares(connection.caller.port.listener), connection.caller.port.isDraining { return true }
      return (connection as? TCPForwarding)?.inboundAdmission.map { $0.localWorkload(in: state) == nil } ?? false
    })
  }
}
