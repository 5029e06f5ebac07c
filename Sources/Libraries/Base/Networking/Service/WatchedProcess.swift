import CLinux
import Glibc

/// Detects the exit of a process that is not a child of this one.
public final class WatchedProcess: Sendable {
  private let descriptor: Int32

  public init(_ process: pid_t) { descriptor = cl_child_descriptor(process) }
  deinit { if descriptor >= 0 { close(descriptor) } }

  /// False for a process that had ended before, or that is in another namespace of process ids.
  public var isWatched: Bool { descriptor >= 0 }

  /// Whether the process has exited. Always false if `isWatched` is false.
  public var hasEnded: Bool {
    var entry = pollfd(fd: descriptor, events: Int16(POLLIN), revents: 0)
    return poll(&entry, 1, 0) > 0
  }
}
