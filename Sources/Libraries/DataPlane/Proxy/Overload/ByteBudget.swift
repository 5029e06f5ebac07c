import Networking
import Synchronization
import Traffic

/// Memory that all workers share for one purpose.
final class ByteBudget: Sendable {
  private let used = Atomic<Int>(0)
  private let most: Atomic<Int>

  init(_ bytes: Int) { most = Atomic(bytes) }

  var limit: Int { most.load(ordering: .relaxed) }
  var free: Int { limit - used.load(ordering: .relaxed) }

  func resize(to bytes: Int) { most.store(bytes, ordering: .relaxed) }

  /// False when there is no room.
  func reserve(_ bytes: Int) -> Bool {
    if used.wrappingAdd(bytes, ordering: .relaxed).newValue <= limit { return true }
    release(bytes)
    return false
  }

  func release(_ bytes: Int) { used.wrappingSubtract(bytes, ordering: .relaxed) }
}

/// The part of a budget that one body has, for as long as this is held.
final class BodyPlace {
  let budget: ByteBudget
  private(set) var bytes = 0
  /// It has failed to grow. It stays so, since the reader of the body and its judge ask at different times.
  private var isFull = false

  init(in budget: ByteBudget) { self.budget = budget }

  deinit { budget.release(bytes) }

  /// False when the budget has no room.
  func grow(to count: Int) -> Bool {
    if count <= bytes { return true }
    let step = ProxyLimits.longBodyBytes
    let more = (count - bytes + step - 1) / step * step
    isFull = isFull || !budget.reserve(more)
    if !isFull { bytes += more }
    return !isFull
  }

  /// An exchange ends when its response is queued, and a slow client leaves it there for long.
  func keep(whileSendingTo client: (any Downstream)?, on loop: EventLoop) {
    guard client?.pendingOutput ?? 0 >= ProxyLimits.outputHighWater else { return }
    loop.schedule(after: OverloadLimits.interval) { [self, weak client] in keep(whileSendingTo: client, on: loop) }
  }
}

extension Admission.Refusal {
  /// For a body that a budget has no room for: 413 where a request's would never fit, else 503.
  init(bodyOf bytes: Int, beyond budget: ByteBudget, isRequest: Bool = true) {
    let text = "no memory for this body: the node holds \(budget.limit >> 20) MiB of all bodies together"
    self.init(status: bytes > budget.limit && isRequest ? 413 : 503, details: "body_budget_exceeded", body: Array(text.utf8))
  }
}
