import AdminProtocol
import CLinux
import Glibc

/// Runs the command of `exec` while its registration is held. Caller and terminal deal with the command as if they had started it.
final class ForegroundCommand {
  static let forwardedSignals: [Int32] = [SIGTERM, SIGINT, SIGHUP, SIGQUIT, SIGUSR1, SIGUSR2]
  /// A node that has just started waits up to 20 s for its peers, and a certificate may take 10 s more.
  private static let registrationTimeout: Duration = .seconds(30)

  private let connection: RegistrationConnection
  private var spareNames: [String]

  /// - Parameter spareNames: the workload names to try next if another command has registered the same name.
  init(connection: RegistrationConnection, spareNames: [String]) {
    self.connection = connection
    self.spareNames = spareNames
  }

  func run(_ command: [String], as user: HostUser?, workloadSocket: String) throws -> ChildProcess.ExitReason {
    let deadline = ContinuousClock.now + Self.registrationTimeout
    while true {
      if let signal = Signals.pending().first(where: Self.forwardedSignals.contains) { return .signal(signal) }
      try keepRegistered()
      if let registration = connection.registration {
        return run(command, as: user, environment: registration.environment(workloadSocket: workloadSocket, user: user))
      }
      guard ContinuousClock.now < deadline else {
        throw CommandFailure("node \(connection.client.node) has not registered the command in time; see: mesh-node status")
      }
      wait()
    }
  }

  private func run(_ command: [String], as user: HostUser?, environment: [String: String]) -> ChildProcess.ExitReason {
    let child: ChildProcess
    do {
      child = try ChildProcess(command, environment: environment, diesWithParent: true, user: user, inForeground: true)
    } catch {
      Terminal.errorLine(Terminal.styled("error: ", .red) + "\(error)")
      // Use the same exit codes as shells.
      return .status((error as? CommandFailure)?.code == ENOENT ? 127 : 126)
    }
    var reported: String?
    while true {
      for (signal, isFromKernel) in Signals.pendingWithOrigin() where Self.forwardedSignals.contains(signal) {
        // Do not forward terminal key signals, which reach the whole process group. SIGHUP may reach only the session leader.
        if !isFromKernel || signal == SIGHUP { kill(child.pid, signal) }
      }
      if let reason = child.poll() { return reason }
      do { try keepRegistered() } catch {
        let message = "\(error)"
        if message != reported { Terminal.errorLine("mesh-node: \(command[0]) is outside the mesh: \(message)") }
        reported = message
      }
      wait()
    }
  }

  private func keepRegistered() throws {
    // The node may be restarting.
    do { if connection.isDue { try connection.open() } } catch is CommandFailure {}
    do { _ = try connection.events() } catch let failure as AdminFailure
      where failure.code == .conflict && !spareNames.isEmpty
    {
      connection.request.name = spareNames.removeFirst()
    }
  }

  private func wait() {
    let descriptor = connection.descriptor
    Signals.wait(on: descriptor.map { [$0] } ?? [], timeout: descriptor == nil ? .milliseconds(100) : .seconds(1))
  }
}

extension ChildProcess.ExitReason {
  /// Ends this process with the same exit status or signal.
  func imitate() -> Never {
    switch self {
    case .status(let code): cl_end_process(code)
    case .signal(let number): cl_die_of_signal(number)
    }
  }
}
