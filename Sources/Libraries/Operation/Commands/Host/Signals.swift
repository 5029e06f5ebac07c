import CLinux
import Glibc
import Primitives

/// Signals as a descriptor to poll. Installed on the main thread before any other thread starts, so all inherit the mask.
public enum Signals {
  nonisolated(unsafe) public private(set) static var descriptor: Int32 = -1

  static func install(adding others: [Int32] = []) throws {
    let wanted = [SIGTERM, SIGINT, SIGHUP, SIGCHLD, SIGWINCH] + others
    let result = cl_signal_descriptor(wanted, Int32(wanted.count))
    guard result >= 0 else { throw CommandFailure("cannot watch signals: \(errorText(-result))") }
    descriptor = result
  }

  /// The signals that have arrived.
  public static func pending() -> [Int32] { pendingWithOrigin().map(\.number) }

  /// Signals from terminal keys, such as Ctrl-C, count as sent by the kernel.
  static func pendingWithOrigin() -> [(number: Int32, isFromKernel: Bool)] {
    var signals: [(Int32, Bool)] = []
    var isFromKernel = false
    while case let number = cl_next_signal(descriptor, &isFromKernel), number > 0 { signals.append((number, isFromKernel)) }
    return signals
  }

  /// Waits until a descriptor is readable or `timeout` has passed.
  static func wait(on descriptors: [Int32], timeout: Duration) {
    var polled = (descriptors + [descriptor]).filter { $0 >= 0 }.map { pollfd(fd: $0, events: Int16(POLLIN), revents: 0) }
    let milliseconds = Int32(max(0, min(timeout.inMilliseconds.rounded(.up), 60_000)))
    _ = poll(&polled, nfds_t(polled.count), milliseconds)
  }
}
