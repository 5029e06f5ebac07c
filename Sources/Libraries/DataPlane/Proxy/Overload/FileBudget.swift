import CLinux
import Glibc
import Synchronization

/// The one budget for the descriptors of all workers.
///
/// Nothing is counted: the kernel gives out the lowest free number, so a new descriptor tells how many are in use.
final class FileBudget: Sendable {
  private let clientEnd: Atomic<Int> = Atomic(0)
  private let upstreamEnd: Atomic<Int> = Atomic(0)

  func use(_ limits: OverloadLimits) {
    clientEnd.store(limits.descriptors, ordering: .relaxed)
    upstreamEnd.store(limits.upstreamDescriptors, ordering: .relaxed)
  }

  /// The descriptor budget for client connections, from which the limits for mirrors and UDP flows are derived.
  var size: Int { clientEnd.load(ordering: .relaxed) }

  /// Whether the descriptor is within the budget for client connections and other non-essential sockets.
  func admits(_ descriptor: Int32) -> Bool { Int(descriptor) < size }

  func admits(upstream descriptor: Int32) -> Bool { Int(descriptor) < upstreamEnd.load(ordering: .relaxed) }

  /// Asks the kernel. New clients may overdraw by half of what upstream connections may.
  func measure() -> Supply {
    let lowest = cl_eventfd()
    if lowest >= 0 { close(lowest) }
    let limit = size
    let overdraft = max(1, (upstreamEnd.load(ordering: .relaxed) - limit) / 2)
    return Supply(limit: limit, excess: lowest >= 0 ? Int(lowest) + 1 - limit : overdraft, overdraft: overdraft)
  }
}
