import SnapshotModel
import Traffic

/// Requests of one worker that wait until a connection is free, oldest first.
final class ConnectionQueue {
  /// A request's position in a queue. Only the queue changes it.
  struct Position {
    fileprivate(set) var queue: ConnectionQueue?
    /// Whether the request has been woken, and will retry at the end of this event loop iteration.
    fileprivate(set) var isWoken = false
  }

  private let load: CircuitBreakers
  private var waiting: [Exchange] = []
  var isEmpty: Bool { waiting.isEmpty }

  init(_ load: CircuitBreakers) { self.load = load }

  /// Returns false if the queue is full. A woken request that found the connection taken keeps its position.
  func add(_ exchange: Exchange, _ policy: ConnectionPoolPolicy) -> Bool {
    if exchange.queuePosition.queue === self {
      exchange.queuePosition.isWoken = false
      return true
    }
    exchange.stopWaiting()
    guard load.beginPending(policy) else { return false }
    waiting.append(exchange)
    exchange.queuePosition.queue = self
    return true
  }

  /// Removes a request from the queue. If it had been woken and leaves without a connection, the next one is woken.
  func remove(_ exchange: Exchange, hasUsedTurn: Bool = false) {
    let wasWoken = exchange.queuePosition.isWoken
    exchange.queuePosition = Position()
    guard let index = waiting.firstIndex(where: { $0 === exchange }) else { return }
    waiting.remove(at: index)
    load.endPending()
    if wasWoken, !hasUsedTurn { wakeNext() }
  }

  /// A connection may be free: the next request tries to get it.
  func wakeNext() {
    guard let next = waiting.first(where: { !$0.queuePosition.isWoken }) else { return }
    next.queuePosition.isWoken = true
    next.worker.tryNextTurn(next)
  }
}

/// One worker's queues, by the `CircuitBreakers` that counts their connections.
struct ConnectionQueues {
  private var queues: [ObjectIdentifier: ConnectionQueue] = [:]

  /// The queue of requests that wait for a connection under the circuit breakers `load`, which belong to a cluster or to a local
  /// application with limits.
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
