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

  /// Those that have become unanswered in the last 10 s. Asked so often, it finds each once.
  static func newlyUnanswered(at worker: Worker) -> [Exchange] {
    let bound = Duration.seconds(CallOutcome.unansweredAfterSeconds)
    return worker.clientConnections.filter { $0.requestsUnderWay > 0 }.flatMap(\.exchanges).filter {
      [.deciding, .connecting, .sending].contains($0.phase) && $0.body.hasEnded
        && (bound..<(bound * 2)).contains($0.now - $0.info.began)
    }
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
