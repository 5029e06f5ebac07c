import CLinux
import Glibc
import Networking
import Primitives

/// A health probe that runs a command, and succeeds if the exit code is 0 (Kubernetes, `exec` probes).
///
/// The command runs as the node's user, or as the user and group that the check names, and inherits none of the node's file
/// descriptors. The command leads a new process group. When the command exits or times out, the whole group is killed, so that
/// its child processes do not stay behind. Only the end of the command's output is kept.
package final class CommandProbe: EventHandler {
  private final class Watch: EventHandler {
    weak var probe: CommandProbe?
    func ready(_ readiness: Readiness) { probe?.ended() }
  }

  private let loop: EventLoop
  private let child: pid_t
  private let output: Socket
  /// A descriptor that becomes readable when the command has ended.
  private let end: Int32
  private let watch = Watch()
  private var registrations: [Registration] = []
  private var timer: TimerToken?
  private var outputTail: [UInt8] = []
  private var isReaped = false
  private var continuation: CheckedContinuation<HealthVerdict, Never>?

  private init(loop: EventLoop, child: pid_t, output: consuming Socket, end: Int32) {
    self.loop = loop
    self.child = child
    self.output = output
    self.end = end
  }

  deinit { close(end) }

  package static func probe(_ arguments: [String], _ check: HealthCheck, on loop: EventLoop) async -> HealthVerdict {
    await run(arguments, rights: check.rights, limit: check.timeout, on: loop)
  }

  /// Runs a command, and judges it by its exit code.
  ///
  /// - Parameter input: bytes that the command can read from its standard output, which is a socket. They must fit into its buffer.
  package static func run(
    _ arguments: [String], input: [UInt8]? = nil, rights: HealthCheck.Rights? = nil, limit: Duration, on loop: EventLoop
  ) async -> HealthVerdict {
    await withCheckedContinuation { continuation in
      // Start the command on the loop's thread, which lives as long as the node, so that the command dies with the node.
      loop.post {
        do throws(SystemError) {
          let (near, far) = try Socket.pair()
          let output = Socket(adopting: near)
          defer { close(far) }
          if let input {
            _ = input.withUnsafeBytes { Socket.write(near, $0) }
            output.shutdownWrite()
          }
          let child = start(arguments, rights, output: far)
          guard child > 0 else { throw SystemError("start \(arguments.first ?? "")", code: -child) }
          let end = cl_child_descriptor(child)
          guard end >= 0 else {
            kill(-child, SIGKILL)
            waitpid(child, nil, 0)
            throw SystemError("watch \(arguments.first ?? "")", code: -end)
          }
          CommandProbe(loop: loop, child: child, output: output, end: end).begin(limit: limit, continuation)
        } catch {
          continuation.resume(returning: .unhealthy(error.description))
        }
      }
    }
  }

  private static func start(_ arguments: [String], _ rights: HealthCheck.Rights?, output: Int32) -> pid_t {
    var texts = arguments.map { strdup($0) } + [nil]
    defer { for text in texts { free(text) } }
    guard let program = texts.first ?? nil else { return -EINVAL }
    return texts.withUnsafeMutableBufferPointer { pointers in
      var command = cl_command(
        program: program, arguments: pointers.baseAddress, environment: environ, directory: nil, standard_output: output,
        standard_error: output, dies_with_parent: true)
      guard let rights else { return cl_spawn(&command) }
      return withUnsafePointer(to: rights.group) { group in
        var user = cl_user(user: rights.user, group: rights.group, groups: group, group_count: 1)
        return cl_spawn_as(&command, &user)
      }
    }
  }

  private func begin(limit: Duration, _ continuation: CheckedContinuation<HealthVerdict, Never>) {
    self.continuation = continuation
    watch.probe = self
    // The closure keeps the probe alive until it has settled.
    timer = loop.schedule(after: limit) { self.timedOut(limit) }
    do throws(SystemError) {
      registrations.append(try loop.register(output.descriptor, self))
      registrations.append(try loop.register(end, watch))
    } catch {
      reap()
      settle(.unhealthy(error.description))
    }
  }

  package func ready(_ readiness: Readiness) { readOutput() }

  private func readOutput() {
    var chunk = [UInt8](repeating: 0, count: 4096)
    while case .bytes(let count) = chunk.withUnsafeMutableBytes({ output.read(into: $0) }) {
      outputTail.append(contentsOf: chunk[..<count])
      if outputTail.count > WorkloadLimits.commandOutputBytesMax {
        outputTail.removeFirst(outputTail.count - WorkloadLimits.commandOutputBytesMax)
      }
    }
  }

  private func timedOut(_ limit: Duration) {
    guard continuation != nil else { return }
    timer = nil
    reap()
    settle(.unhealthy("the command took longer than \(limit)"))
  }

  private func ended() {
    guard continuation != nil else { return }
    readOutput()
    let status = reap()
    if cl_exited(status), cl_exit_status(status) == 0 { return settle(.healthy) }
    let how = cl_exited(status) ? "exit code \(cl_exit_status(status))" : "signal \(cl_term_signal(status))"
    let line = outputTail.split { $0 == ASCII.newline || $0 == ASCII.carriageReturn }.last.map {
      String(decoding: $0, as: UTF8.self)
    }
    settle(.unhealthy(line.map { "\(how): \($0)" } ?? how))
  }

  /// Kills the command's process group and returns the status. Its id cannot be reused before the command is reaped.
  @discardableResult
  private func reap() -> Int32 {
    guard !isReaped else { return 0 }
    isReaped = true
    kill(-child, SIGKILL)
    var status: Int32 = 0
    while waitpid(child, &status, 0) < 0, errno == EINTR {}
    return status
  }

  private func settle(_ verdict: HealthVerdict) {
    guard let continuation else { return }
    self.continuation = nil
    if let timer { loop.cancel(timer) }
    timer = nil
    for registration in registrations { loop.deregister(registration) }
    registrations = []
    continuation.resume(returning: verdict)
  }
}
