import CLinux
import Glibc
import Networking
import Primitives

/// A health probe that runs a command, and succeeds if the exit code is 0 (Kubernetes, `exec` probes).
///
/// The command runs as the node's user, or as the user and group that the check names, and inherits none of the node's file
/// descriptors. The command leads a new process group. When the command exits or times out, the whole group is killed, so that
/// its child processes do not stay behind. Only the end of the command's output is kept.
///
/// A command whose file system hangs outlives SIGKILL. So the verdict never waits for its end, and it is reaped whenever it ends.
package final class CommandProbe: EventHandler {
  private final class Watch: EventHandler {
    private let probe: CommandProbe
    init(_ probe: CommandProbe) { self.probe = probe }
    func ready(_ readiness: Readiness) { probe.reap() }
  }

  /// The most output that is read in one turn of the loop, in chunks. It is more than the socket holds.
  private static let chunksPerTurn: Int = 32
  private static let chunkBytes: Int = 16 << 10
  private static let readPause: Duration = .milliseconds(10)
  /// How often a command is asked for its end if no descriptor is left to watch it.
  private static let reapInterval: Duration = .milliseconds(100)

  private let loop: EventLoop
  private let arguments: [String]
  private let child: pid_t
  private let output: Socket
  /// A descriptor that becomes readable when the command has ended; negative if there is none.
  private let end: Int32
  /// A descriptor with the `errno` of a command that could not be started.
  private let failure: Int32
  private var reading: Registration?
  private var watching: Registration?
  private var timer: TimerToken?
  private var outputTail: [UInt8] = []
  private var continuation: CheckedContinuation<HealthVerdict, Never>?

  private init(loop: EventLoop, arguments: [String], child: pid_t, output: consuming Socket, failure: Int32) {
    self.loop = loop
    self.arguments = arguments
    self.child = child
    self.output = output
    self.failure = failure
    end = cl_child_descriptor(child)
  }

  deinit {
    if end >= 0 { close(end) }
    close(failure)
  }

  package static func probe(_ arguments: [String], _ check: HealthCheck, on loop: EventLoop) async -> HealthVerdict {
    await run(arguments, rights: check.rights, limit: check.timeout, on: loop)
  }

  /// Runs a command, and judges it by its exit code.
  ///
  /// - Parameter input: bytes that the command can read from its standard output, which is a socket. They must fit into its buffer.
  package static func run(
    _ arguments: [String], input: [UInt8]? = nil, rights: HealthCheck.Rights? = nil, limit: Duration, on loop: EventLoop
  ) async -> HealthVerdict {
    guard StuckCommands.leaveRoom(for: arguments) else {
      return .unhealthy("earlier runs of the command cannot be killed; see whether a file system that it uses hangs")
    }
    return await withCheckedContinuation { continuation in
      // Start the command on the loop's thread, which lives as long as the node, so that the command dies with the node.
      loop.post {
        do throws(SystemError) {
          let (near, far) = try Socket.pair()
          let output = Socket(adopting: near)
          defer { close(far) }
          // Programs take EAGAIN on their output for a failure.
          _ = fcntl(far, F_SETFL, 0)
          if let input {
            _ = input.withUnsafeBytes { Socket.write(near, $0) }
            output.shutdownWrite()
          }
          var failure: Int32 = -1
          let child = start(arguments, rights, output: far, failure: &failure)
          guard child > 0 else { throw SystemError("start \(arguments.first ?? "")", code: -child) }
          CommandProbe(loop: loop, arguments: arguments, child: child, output: output, failure: failure)
            .begin(limit: limit, continuation)
        } catch {
          continuation.resume(returning: .unhealthy(error.description))
        }
      }
    }
  }

  private static func start(_ arguments: [String], _ rights: HealthCheck.Rights?, output: Int32, failure: inout Int32) -> pid_t
  {
    var texts = arguments.map { strdup($0) } + [nil]
    defer { for text in texts { free(text) } }
    guard let program = texts.first ?? nil else { return -EINVAL }
    return texts.withUnsafeMutableBufferPointer { pointers in
      var command = cl_command(
        program: program, arguments: pointers.baseAddress, environment: environ, directory: nil, standard_output: output,
        standard_error: output, dies_with_parent: true)
      guard let rights else { return cl_begin_spawn(&command, nil, &failure) }
      return withUnsafePointer(to: rights.group) { group in
        var user = cl_user(user: rights.user, group: rights.group, groups: group, group_count: 1)
        return cl_begin_spawn(&command, &user, &failure)
      }
    }
  }

  private func begin(limit: Duration, _ continuation: CheckedContinuation<HealthVerdict, Never>) {
    self.continuation = continuation
    timer = loop.schedule(after: limit) { self.timedOut(limit) }
    if end >= 0 { watching = try? loop.register(end, Watch(self)) }
    do throws(SystemError) { reading = try loop.register(output.descriptor, self) } catch {
      killGroup()
      settle(.unhealthy(error.description))
    }
    if watching == nil { reap() }
  }

  package func ready(_ readiness: Readiness) {
    guard !readOutput(), let registration = reading else { return }
    // A command that writes without end must not keep the loop.
    loop.deregister(registration)
    reading = nil
    loop.schedule(after: Self.readPause) { [self] in
      if continuation != nil { reading = try? loop.register(output.descriptor, self) }
    }
  }

  /// Returns false if there is more to read.
  private func readOutput() -> Bool {
    var chunk = [UInt8](repeating: 0, count: Self.chunkBytes)
    for _ in 0..<Self.chunksPerTurn {
      guard case .bytes(let count) = chunk.withUnsafeMutableBytes({ output.read(into: $0) }) else { return true }
      outputTail.append(contentsOf: chunk[..<count].suffix(WorkloadLimits.commandOutputBytesMax))
      outputTail.removeFirst(max(0, outputTail.count - WorkloadLimits.commandOutputBytesMax))
    }
    return false
  }

  private func timedOut(_ limit: Duration) {
    timer = nil
    killGroup()
    settle(.unhealthy("the command took longer than \(limit)"))
  }

  /// The group's id cannot be reused before the command is reaped.
  private func killGroup() {
    kill(-child, SIGKILL)
    kill(child, SIGKILL)
  }

  /// Takes the command's status if it has ended, and gives the verdict unless the timeout has.
  private func reap() {
    // `waitid` leaves the number of the signal at zero while the command runs.
    var ending = siginfo_t()
    if waitid(P_PID, id_t(child), &ending, WEXITED | WNOHANG | WNOWAIT) == 0, ending.si_signo == 0 {
      if watching == nil { loop.schedule(after: Self.reapInterval) { self.reap() } }
      return
    }
    killGroup()
    var status: Int32 = 0
    waitpid(child, &status, WNOHANG)
    if let watching { loop.deregister(watching) }
    watching = nil
    if continuation != nil { settle(verdict(on: status)) }
  }

  private func verdict(on status: Int32) -> HealthVerdict {
    if cl_exited(status), cl_exit_status(status) == 0 { return .healthy }
    var code: Int32 = 0
    if read(failure, &code, MemoryLayout<Int32>.size) > 0 {
      return .unhealthy(SystemError("start \(arguments.first ?? "")", code: code).description)
    }
    _ = readOutput()
    let how = cl_exited(status) ? "exit code \(cl_exit_status(status))" : "signal \(cl_term_signal(status))"
    let line = outputTail.split { $0 == ASCII.newline || $0 == ASCII.carriageReturn }.last.map {
      String(decoding: $0, as: UTF8.self)
    }
    return .unhealthy(line.map { "\(how): \($0)" } ?? how)
  }

  private func settle(_ verdict: HealthVerdict) {
    guard let continuation else { return }
    self.continuation = nil
    if let timer { loop.cancel(timer) }
    timer = nil
    if let reading { loop.deregister(reading) }
    reading = nil
    StuckCommands.note(killed: child, of: arguments)
    continuation.resume(returning: verdict)
  }
}
