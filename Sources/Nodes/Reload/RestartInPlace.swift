import Glibc
import Networking

/// Re-executes this program after the node has stopped, so that a supervisor or terminal sees the same process.
enum RestartInPlace {
  /// The kept descriptors, as `NUMBER=NAME` with colons between them.
  private static let variable: String = "MESH_KEPT_DESCRIPTORS"

  /// - Parameter descriptors: the listening sockets to keep open. Callers wait in their queues during the restart.
  static func run(_ command: [String], keeping descriptors: [String: Int32] = [:]) throws(StartFailure) -> Never {
    // The descriptors that systemd passed at the first start are closed by now.
    unsetenv("LISTEN_PID")
    for descriptor in descriptors.values { _ = fcntl(descriptor, F_SETFD, 0) }
    setenv(variable, descriptors.map { "\($0.value)=\($0.key)" }.joined(separator: ":"), 1)
    if let program = command.first { execvp(program, command.map { strdup($0) } + [nil]) }
    throw StartFailure("the node could not start itself again: \(SystemError.text(errno))")
  }

  /// The descriptors that `run` kept, or else those passed by the service manager.
  static func inheritedDescriptors() -> [String: Int32] {
    guard let list = getenv(variable).map({ String(cString: $0) }) else { return ServiceManager.passedDescriptors() }
    unsetenv(variable)
    return list.split(separator: ":").reduce(into: [:]) { kept, item in
      let parts = item.split(separator: "=", maxSplits: 1)
      guard parts.count == 2, let descriptor = Int32(parts[0]), fcntl(descriptor, F_SETFD, FD_CLOEXEC) == 0 else { return }
      kept[String(parts[1])] = descriptor
    }
  }
}
