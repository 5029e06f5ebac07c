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

/// One body's reservation in a `ByteBudget`, which is released when this object is freed.
final class BufferReservation {
  let budget: ByteBudget
  private(set) var bytes = 0
  /// Set for good once growing has failed, since the body's reader and its admission check ask at different times.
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

  /// Keeps the reservation while a slow client reads: the exchange ends as soon as its response is queued.
  func keep(whileSendingTo client: (any Downstream)?, on loop: EventLoop) {
    guard (client?.pendingOutput ?? 0) >= ProxyLimits.outputHighWater else { return }
    loop.schedule(after: OverloadLimits.interval) { [self, weak client] in keep(whileSendingTo: client, on: loop) }
  }
}

extension Admission.Refusal {
  /// The rejection of a body that exceeds the budget: 413 if a request body could never fit, and otherwise 503.
  init(bodyOf bytes: Int, beyond budget: ByteBudget, isRequest: Bool = true) {
    let text = "no memory for this body: the node holds \(budget.limit >> 20) MiB of all bodies together"
    self.init(status: bytes > budget.limit && isRequest ? 413 : 503, details: "body_budget_exceeded", body: Array(text.utf8))
  }
}
