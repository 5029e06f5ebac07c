import CLinux
import Glibc
import Primitives
import Synchronization

/// Whether the proxy has the file descriptors that it needs.
public enum FileSupply: Sendable {
  case enough
  /// A socket was refused a moment ago.
  case short
  /// None is left for a new client.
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

  /// Mirrors and UDP flows get a share of this.
  var size: Int { clientEnd.load(ordering: .relaxed) }

  /// For a client, and for what a call can do without.
  func admits(_ descriptor: Int32) -> Bool { Int(descriptor) < size }

  func admits(upstream descriptor: Int32) -> Bool { Int(descriptor) < upstreamEnd.load(ordering: .relaxed) }

  /// Returns whether a shortage begins with this.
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

  func supply(at now: Instant) -> FileSupply {
    state.withLock { $0.isExhausted ? .exhausted : now < $0.shortUntil ? .short : .enough }
  }
}
