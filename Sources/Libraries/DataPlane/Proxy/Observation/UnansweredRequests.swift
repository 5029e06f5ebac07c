import Primitives
import Telemetry

/// Finds the requests that wait long for a response. Everything else counts a request only when it has ended.
enum UnansweredRequests {
  private static let bound: Duration = .seconds(CallOutcome.unansweredAfterSeconds)

  static func all(at worker: Worker) -> [Exchange] {
    worker.clientConnections.filter { $0.requestsUnderWay > 0 }.flatMap(\.exchanges).filter { hasWaited(bound, $0) }
  }

  /// Those that have become unanswered in the last 10 s. Asked so often, it finds each once.
  static func newlyUnanswered(at worker: Worker) -> [Exchange] { all(at: worker).filter { !hasWaited(bound * 2, $0) } }

  /// Since when the request waits for its server to read the upload, to answer, or to go on with a body of a known length.
  static func waitBegan(of exchange: Exchange) -> Instant? {
    switch exchange.phase {
    case .idle, .tunnel: nil
    case .responding: exchange.info.hasLength ? exchange.info.responseMoved : nil
    case _ where exchange.body.hasEnded: exchange.info.began
    case .deciding, .connecting, .sending:
      exchange.attempt.upstream?.pendingOutput ?? 0 > 0 ? max(exchange.info.began, exchange.body.movedAt) : nil
    }
  }

  private static func hasWaited(_ time: Duration, _ exchange: Exchange) -> Bool {
    waitBegan(of: exchange).map { $0 < exchange.now && exchange.now - $0 >= time } ?? false
  }
}
