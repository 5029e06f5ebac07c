import Networking
import Primitives
import Telemetry

/// A long-lived stream or connection, as seen on the client side, with the timeouts that it started with.
public struct LongLivedStream: Hashable, Sendable {
  public let labels: FlowLabels
  public let isOpaque: Bool

  static func all(at worker: Worker, olderThan age: Duration) -> [LongLivedStream] {
    var streams: Set<FlowID> = []
    var connections: Set<FlowID> = []
    let now = worker.loop.now
    for connection in worker.connections.all {
      if let tcp = connection as? TCPForwarding, tcp.phase == .relaying, !tcp.isFlow, tcp.routeInput.sourceLocal != nil,
        now - tcp.began > age
      {
        connections.insert(worker.telemetry.flow(tcp.sourceHop(to: tcp.endpoint), tcp.state))
      }
      for exchange in connection.exchanges(where: { $0.phase.isResponding && now - $0.info.began > age })
      where exchange.peers.sourceLocal != nil {
        streams.insert(worker.telemetry.flow(exchange.sourceHop, exchange.state))
      }
    }
    let reading = worker.telemetry.metrics.reading
    return streams.map { LongLivedStream(labels: reading.labels(of: $0), isOpaque: false) }
      + connections.map { LongLivedStream(labels: reading.labels(of: $0), isOpaque: true) }
  }
}
