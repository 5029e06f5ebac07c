import CLinux
import Glibc
import Primitives
import Synchronization

/// Whether the proxy has the file descriptors that it needs.
public enum DescriptorPressure: Sendable {
  case enough
  /// A socket recently could not be opened for lack of file descriptors.
  case short
  /// No file descriptor is left for a new client connection.
  case exhausted
}

/// The one budget for the descriptors of all workers.
///
/// Nothing is counted: the kernel gives out the lowest free number, so a new descriptor tells how many are in use.
final class FileBudget: Sendable {
  private let clientEnd: Atomic<Int> = Atomic(0)
  private let upstreamEnd: Atomic<Int> = Atomic(0)
  private let state: Mutex<(isExhausted: Bool, shortUntil: Instant)> = Mutex((false, .zero))

  func use(_ limits: OverloadLimits) {
    clientEnd.store(limits.descriptors, ordering: .relaxed)
    upstreamEnd.store(limits.upstreamDescriptors, ordering: .relaxed)
  }

  /// The descriptor budget for client connections, from which the limits for mirrors and UDP flows are derived.
  var size: Int { clientEnd.load(ordering: .relaxed) }

  /// Whether the descriptor is within the budget for client connections and other non-essential sockets.
  func admits(_ descriptor: Int32) -> Bool { Int(descriptor) < size }

  func admits(upstream descriptor: Int32) -> Bool { Int(descriptor) < upstreamEnd.load(ordering: .relaxed) }

  /// Records a descriptor shortage. Returns true if it has just begun.
  func noteShortage(at now: Instant) -> Bool {
    state.withLock { exchange(&$0.shortUntil, with: now + OverloadLimits.shortageShownFor) <= now }
  }

  /// Returns whether a client would get a descriptor now.
  func measure() -> Bool {
    let lowest = cl_eventfd()
    if lowest >= 0 { close(lowest) }
    let hasRoom = lowest >= 0 && admits(lowest)
    state.withLock { $0.isExhausted = !hasRoom }
    return hasRoom
  }

  func supply(at now: Instant) -> DescriptorPressure {
    state.withLock { state in
      if state.isExhausted { return .exhausted }
      return now < state.shortUntil ? .short : .enough
    }
  }
}
