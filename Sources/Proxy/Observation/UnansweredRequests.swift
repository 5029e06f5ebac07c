import Primitives
import SnapshotModel
import Telemetry

/// Finds the services that leave requests without a response. Metrics count a request only when it has ended.
enum UnansweredRequests {
  /// One request may be slow by its nature.
  private static let requestsMin: Int = 3

  /// The service of each such request, as `namespace/name`.
  static func services(of worker: Worker) -> [String] {
    var found: [String] = []
    for connection in worker.clientConnections where connection.requestsUnderWay > 0 {
      found += connection.exchanges.compactMap(service)
    }
    return found
  }

  static func frequent(_ services: some Sequence<String>) -> [String] {
    Dictionary(grouping: services, by: \.self).filter { $0.value.count >= requestsMin }.keys.sorted()
  }

  private static func service(awaitedBy exchange: Exchange) -> String? {
    guard exchange.phase == .sending, exchange.body.hasEnded, exchange.peers.sourceLocal != nil,
      exchange.now - exchange.info.began >= .seconds(CallOutcome.unansweredAfterSeconds),
      let cluster = exchange.routing.cluster, exchange.snapshot.clusters.indices.contains(cluster),
      let index = exchange.snapshot.clusters.peek(cluster).service
    else { return nil }
    let service = exchange.snapshot.services[index]
    return "\(service.namespace)/\(service.name)"
  }
}
