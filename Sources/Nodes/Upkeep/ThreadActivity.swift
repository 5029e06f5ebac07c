import Glibc
import Primitives

/// What the kernel says that a thread of this process is doing.
struct ThreadActivity: Sendable {
  enum State { case runnable, waitsForDisk, asleep, ended }

  private let path: String
  private var clock = clockid_t()

  /// Observes the calling thread. Returns nil without `/proc`.
  init?() {
    guard let folder = realpath("/proc/thread-self", nil) else { return nil }
    defer { free(folder) }
    path = "\(String(cString: folder))/stat"
    guard pthread_getcpuclockid(pthread_self(), &clock) == 0 else { return nil }
  }

  var cpuTime: Duration {
    var time = timespec()
    clock_gettime(clock, &time)
    return .seconds(time.tv_sec) + .nanoseconds(time.tv_nsec)
  }

  var state: State {
    let file = open(path, O_RDONLY | O_CLOEXEC)
    guard file >= 0 else { return .ended }
    defer { close(file) }
    // The state follows the thread's name, which stands in parentheses and has at most 15 bytes (proc_pid_stat(5)).
    var bytes = [UInt8](repeating: 0, count: 64)
    let count = read(file, &bytes, bytes.count)
    let afterName = bytes.prefix(max(0, count)).split(separator: UInt8(ascii: ")")).last
    return switch afterName?.dropFirst().first {
    case UInt8(ascii: "R"): .runnable
    case UInt8(ascii: "D"): .waitsForDisk
    case nil: .ended
    default: .asleep
    }
  }
}
