import Glibc

/// The programs beside the running test bundle.
public enum Programs {
  public static var meshNode: String { directory + "/mesh-node" }
  public static var bookinfo: String { directory + "/BookinfoDemo" }
  public static var rolling: String { directory + "/rolling" }
  public static var counter: String { directory + "/counter" }
  public static var rooms: String { directory + "/rooms" }

  private static let directory: String = {
    var buffer = [UInt8](repeating: 0, count: 4_096)
    let count = buffer.withUnsafeMutableBytes { raw in
      raw.withMemoryRebound(to: CChar.self) { text in
        text.baseAddress.map { readlink("/proc/self/exe", $0, text.count) } ?? -1
      }
    }
    let path = String(decoding: buffer[..<max(0, count)], as: UTF8.self)
    // `swift test` runs suites in a tool of the toolchain, which gets the bundle's path as an argument.
    let bundle = CommandLine.arguments.first { $0.hasSuffix(".xctest") } ?? path
    return bundle.lastIndex(of: "/").map { String(bundle[..<$0]) } ?? "."
  }()
}

/// A program that a test started, in a process group of its own, and ends.
public final class RunningProcess: @unchecked Sendable {
  public let pid: pid_t
  public let log: String
  /// The exit code, or the negative number of the signal that ended it; nil while it runs.
  public private(set) var result: Int32?

  /// Starts `arguments` with its output appended to `log`; standard input comes from `input`.
  ///
  /// - Parameter environment: `NAME=value` each, beside what the tests have.
  public init(
    _ arguments: [String], environment: [String] = [], log: String = "/dev/null", errors: String? = nil,
    input: String = "/dev/null"
  ) throws {
    self.log = log
    var actions = posix_spawn_file_actions_t()
    posix_spawn_file_actions_init(&actions)
    defer { posix_spawn_file_actions_destroy(&actions) }
    posix_spawn_file_actions_addopen(&actions, 0, input, O_RDONLY, 0)
    posix_spawn_file_actions_addopen(&actions, 1, log, O_WRONLY | O_CREAT | O_APPEND, 0o600)
    if let errors {
      posix_spawn_file_actions_addopen(&actions, 2, errors, O_WRONLY | O_CREAT | O_APPEND, 0o600)
    } else {
      posix_spawn_file_actions_adddup2(&actions, 1, 2)
    }
    var attributes = posix_spawnattr_t()
    posix_spawnattr_init(&attributes)
    defer { posix_spawnattr_destroy(&attributes) }
    var none = sigset_t()
    sigemptyset(&none)
    posix_spawnattr_setsigmask(&attributes, &none)
    posix_spawnattr_setflags(&attributes, Int16(POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETPGROUP))
    let command = environment.isEmpty ? arguments : ["/usr/bin/env"] + environment + arguments
    var words: [UnsafeMutablePointer<CChar>?] = command.map { strdup($0) } + [nil]
    defer { for word in words { free(word) } }
    var started: pid_t = 0
    let code = posix_spawnp(&started, command[0], &actions, &attributes, &words, environ)
    guard code == 0 else { throw Unexpected("cannot start \(command[0]): \(String(cString: strerror(code)))") }
    pid = started
  }

  public var isRunning: Bool {
    guard result == nil else { return false }
    var status: Int32 = 0
    if waitpid(pid, &status, WNOHANG) == pid { result = status & 0x7F == 0 ? status >> 8 & 0xFF : -(status & 0x7F) }
    return result == nil
  }

  /// What it has printed so far.
  public var output: String { text(of: log) }

  public func signal(_ number: Int32) {
    if isRunning { Glibc.kill(pid, number) }
  }

  /// How it ended; throws when it still runs after `limit`.
  @discardableResult
  public func ended(within limit: Duration = testTimeout) throws -> Int32 {
    try eventually("process \(pid) to end; its output is in \(log)", within: limit) { !isRunning }
    return result ?? 0
  }

  /// Asks it to end and waits for that; throws when it had ended by itself, or does not end.
  public func stop() throws {
    guard isRunning else { throw Unexpected("process \(pid) had ended already; its output is in \(log)") }
    signal(SIGTERM)
    try ended()
  }

  /// Ends it and its group at once.
  public func kill() {
    guard isRunning else { return }
    Glibc.kill(-pid, SIGKILL)
    _ = try? ended()
  }

  /// Entries of /proc/PID/fd.
  public var descriptorCount: Int {
    guard let directory = opendir("/proc/\(pid)/fd") else { return 0 }
    defer { closedir(directory) }
    var count = 0
    while readdir(directory) != nil { count += 1 }
    return count - 2
  }
}
