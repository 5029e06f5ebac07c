import Glibc

/// The CPU time that other processes use from some moment on.
struct CPUMeter {
  private let clocks: [clockid_t]
  private var secondsBefore: Double = 0

  /// Nil without `--cpu-of`.
  init?(_ options: Options) throws {
    guard let processes = options.optional("cpu-of") else { return nil }
    clocks = try processes.split(separator: ",").map { text in
      var clock = clockid_t()
      guard let process = pid_t(text), clock_getcpuclockid(process, &clock) == 0 else {
        throw LoadError("--cpu-of names no process: '\(text)'")
      }
      return clock
    }
  }

  mutating func start() { secondsBefore = seconds }

  /// For the end of a JSON object.
  var member: String { #","cpuSeconds":\#(seconds - secondsBefore)"# }

  private var seconds: Double {
    clocks.reduce(0) { sum, clock in
      var time = timespec()
      clock_gettime(clock, &time)
      return sum + Double(time.tv_sec) + Double(time.tv_nsec) / 1e9
    }
  }
}
