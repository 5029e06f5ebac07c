import Glibc
import Primitives

/// The CPU time that other processes use between two moments at which they are quiet.
struct CPUMeter {
  private let clocks: [clockid_t]
  private let poller: Poller
  private var secondsBefore: Double = 0

  /// Nil without `--cpu-of`.
  init?(_ options: Options) throws {
    guard let processes = options.optional("cpu-of") else { return nil }
    poller = try Poller()
    clocks = try processes.split(separator: ",").map { text in
      var clock = clockid_t()
      guard let process = pid_t(text), clock_getcpuclockid(process, &clock) == 0 else {
        throw LoadError("--cpu-of names no process: '\(text)'")
      }
      return clock
    }
  }

  mutating func start() { secondsBefore = secondsOnceQuiet() }

  /// Returns a member for the end of a JSON object.
  func finish() -> String { #","cpuSeconds":\#(secondsOnceQuiet() - secondsBefore)"# }

  /// Waits, for at most a second, until the processes use less than a tenth of a core.
  private func secondsOnceQuiet() -> Double {
    for _ in 0..<200 {
      let before = seconds
      // The kernel updates the clock of a running thread only at each tick, which may take 4 ms.
      poller.wait(until: Poller.now + .milliseconds(5)) { _ in }
      if seconds - before < 0.0005 { break }
    }
    return seconds
  }

  private var seconds: Double {
    clocks.reduce(0) { sum, clock in
      var time = timespec()
      precondition(clock_gettime(clock, &time) == 0, "a process of --cpu-of has ended")
      return sum + Double(time.tv_sec) + Double(time.tv_nsec) / 1e9
    }
  }
}
