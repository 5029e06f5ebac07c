import Primitives
import Telemetry

/// Finds the requests that wait long for a response. Everything else counts a request only when it has ended.
enum UnansweredRequests {
  private static let bound: Duration = .seconds(CallOutcome.unansweredAfterSeconds)

  /// The overdue requests, and the younger ones whose server's node is silent.
  static func waiting(at worker: Worker) -> [Exchange] {
    worker.connections.all.flatMap {
      $0.requestsUnderWay > 0 ? $0.exchanges { hasWaited(bound, $0) || $0.awaitsSilentNode } : []
    }
  }

  /// The requests that became overdue in the last 10 s. Calling it every 10 s finds each exactly once.
  static func newlyUnanswered(at worker: Worker) -> [Exchange] {
    waiting(at: worker).filter { hasWaited(bound, $0) && !hasWaited(bound * 2, $0) }
  }

  /// When the request began waiting for the server to read its body, respond, or continue a body of known length.
  static func waitBegan(of exchange: Exchange) -> Instant? {
    if exchange.phase.isResponding { return exchange.info.hasLength ? exchange.info.responseMoved : nil }
    guard exchange.phase.awaitsResponse else { return nil }
    if exchange.body.hasEnded { return exchange.info.began }
    let hasUnsentBody: Bool = (exchange.attempt.upstream?.pendingOutput ?? 0) > 0
    return hasUnsentBody ? max(exchange.info.began, exchange.body.movedAt) : nil
  }

  private static func hasWaited(_ time: Duration, _ exchange: Exchange) -> Bool {
    waitBegan(of: exchange).map { $0 < exchange.now && exchange.now - $0 >= time } ?? false
  }
}

extension Exchange {
  var awaitsSilentNode: Bool { phase.awaitsResponse && lease.isActive && lease.isSuspected }
}
