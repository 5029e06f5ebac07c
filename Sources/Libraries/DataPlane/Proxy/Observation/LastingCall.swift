import Networking
import Primitives
import Telemetry

/// A stream or a connection that has long been open, on the side of its caller. It has the timeouts that it began with.
public struct LastingCall: Hashable, Sendable {
  public let labels: FlowLabels
  public let isOpaque: Bool

  static func all(at worker: Worker, olderThan age: Duration) -> [LastingCall] {
    var streams: Set<FlowID> = []
    var connections: Set<FlowID> = []
    let now = worker.loop.now
    for connection in worker.clientConnections {
      if let tcp = connection as? TCPForwarding, tcp.phase == .relaying, !tcp.isFlow, tcp.routeInput.sourceLocal != nil,
        now - tcp.began > age
      {
        connections.insert(worker.telemetry.flow(tcp.sourceHop(to: tcp.endpoint), tcp.state))
      }
      for exchange in connection.exchanges
      where exchange.phase == .responding && exchange.peers.sourceLocal != nil && now - exchange.info.began > age {
        streams.insert(worker.telemetry.flow(exchange.sourceHop, exchange.state))
      }
    }
    let reading = worker.telemetry.metrics.reading
    return streams.map { LastingCall(labels: reading.labels(of: $0), isOpaque: false) }
      + connections.map { LastingCall(labels: reading.labels(of: $0), isOpaque: true) }
  }
}
