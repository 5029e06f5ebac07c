import SnapshotModel
import Traffic

/// Requests of one worker that wait until a connection is free, oldest first.
final class ConnectionQueue {
  private let load: CircuitBreakers
  private var waiting: [Exchange] = []
  var isEmpty: Bool { waiting.isEmpty }

  init(_ load: CircuitBreakers) { self.load = load }

  /// False when as many wait as may. A request that was woken and found the connection taken keeps its place.
  func add(_ exchange: Exchange, _ policy: ConnectionPoolPolicy) -> Bool {
    if exchange.attempt.queue === self {
      exchange.attempt.isWoken = false
      return true
    }
    exchange.stopWaiting()
    guard load.beginPending(policy) else { return false }
    waiting.append(exchange)
    exchange.attempt.queue = self
    return true
  }

  /// Takes a request out, wherever it stands. One that was woken, and goes without a connection, leaves its turn to the next.
  func remove(_ exchange: Exchange) {
    let wasWoken = exchange.attempt.isWoken
    exchange.attempt.queue = nil
    exchange.attempt.isWoken = false
    guard let index = waiting.firstIndex(where: { $0 === exchange }) else { return }
    waiting.remove(at: index)
    load.endPending()
    if wasWoken { wakeNext() }
  }

  /// A connection may be free: the next request tries to get it.
  func wakeNext() {
    guard let next = waiting.first(where: { !$0.attempt.isWoken }) else { return }
    next.attempt.isWoken = true
    next.worker.tryNextTurn(next)
  }
}

/// One worker's queues, by the `CircuitBreakers` that counts their connections.
struct ConnectionQueues {
  private var queues: [ObjectIdentifier: ConnectionQueue] = [:]

  /// The queue of requests that wait for one of the connections that `load` counts: those to a cluster, or to an application of this node that
  /// is called within limits.
  mutating func queue(of load: CircuitBreakers) -> ConnectionQueue {
    let key = ObjectIdentifier(load)
    if let known = queues[key] { return known }
    let queue = ConnectionQueue(load)
    queues[key] = queue
    return queue
  }

  /// One of the connections that `load` counts is free, or closed.
  func wakeNext(of load: CircuitBreakers?) {
    if !queues.isEmpty, let load { queues[ObjectIdentifier(load)]?.wakeNext() }
  }

  mutating func removeEmpty() { queues = queues.filter { !$0.value.isEmpty } }
}
