import AdminProtocol
import Capture
import Glibc

/// The processes that `run --capture host` has the node capture.
struct CapturedProcesses {
  private(set) var selector: ProcessSelector
  /// The control group that this process has left for a new one.
  private var formerGroup: ControlGroup?

  /// Selects the processes that the arguments name, which this command does not start itself.
  init(namedBy arguments: Arguments) throws {
    switch (arguments.value("cgroup"), arguments.value("user")) {
    case (let path?, nil): selector = .controlGroup(try ControlGroup(path))
    case (nil, let name?): selector = .user(try HostUser(name).id)
    default: throw UsageError("--capture host needs one of: -- COMMAND, --cgroup PATH, --user NAME")
    }
  }

  /// Moves this process into a dedicated cgroup before its command starts and inherits it, since a socket stays in the cgroup in
  /// which it was created.
  init(startedFor request: WorkloadRequest, as user: HostUser?) {
    let own = ControlGroup(ofProcess: getpid())
    do throws(CaptureError) {
      guard let own else { throw CaptureError("this host has no cgroup v2 hierarchy") }
      let name = "mesh-\(request.namespace)-\(request.workloadName)".filter { $0 != "/" }
      let group = try ControlGroup("\(own)/\(name)")
      try group.enter()
      selector = .controlGroup(group)
      formerGroup = own
    } catch {
      // The main process of a systemd service has that service's group to itself.
      if let own, own.id != nil, currentEnvironment()["SYSTEMD_EXEC_PID"] == "\(getpid())" {
        selector = .controlGroup(own)
      } else {
        selector = .user(user?.id ?? geteuid())
        Terminal.errorLine("warning: \(error); capturing all processes of \(user?.name ?? HostUser.current) instead")
      }
    }
  }

  func removeGroup() {
    guard let formerGroup else { return }
    try? formerGroup.enter()
    selector.controlGroup?.remove()
  }
}
