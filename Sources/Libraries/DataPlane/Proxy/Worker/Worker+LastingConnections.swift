import Networking
import Primitives

/// Handles long-lived connections, such as database sessions, links between database members, and streams.
extension Worker {
  /// Ends connections to floating addresses that have moved to another host, as would happen without the mesh.
  func endConnections(toMoved addresses: [String]) {
    let moved = Set(addresses.compactMap { IPAddress($0) })
    connections.close { caller in
      guard caller.callsWorkload, let address = caller.localAddress.ip else { return false }
      return moved.contains(address.unmapped)
    }
  }

  /// Counts a local workload's long-lived calls, which draining does not wait for.
  func longLivedStreams(to workload: String) -> Int {
    guard let local = state.localWorkload(key: workload) else { return 0 }
    func isLasting(_ admission: InboundAdmission?, since began: Instant, after limit: Duration) -> Bool {
      admission != nil && loop.now - began >= limit && admission?.localWorkload(in: state) == local
    }
    return connections.all.reduce(0) { count, connection in
      if let forwarding = connection as? TCPForwarding {
        return count
          + (isLasting(forwarding.inboundAdmission, since: forwarding.began, after: ProxyLimits.lastingConnection) ? 1 : 0)
      }
      return count
        + connection.exchanges { exchange in
          let limit = exchange.phase.isTunnel ? ProxyLimits.lastingConnection : ProxyLimits.lastingResponse
          return exchange.phase.hasResponse
            && isLasting(exchange.inboundAdmission, since: exchange.info.began, after: limit)
        }.count
    }
  }

  /// The number of connections of detached workloads, as far as they can be identified.
  var leftoverConnections: Int {
    connections.all.count(where: { connection in
      if state.endings.spares(connection.caller.port.listener), connection.caller.port.isDraining { return true }
      return (connection as? TCPForwarding)?.inboundAdmission.map { $0.localWorkload(in: state) == nil } ?? false
    })
  }
}
