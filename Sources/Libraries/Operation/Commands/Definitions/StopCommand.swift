import AdminProtocol
import Glibc
import Networking
import NodeSetup
import Primitives

extension Command {
  static let stop = Command(
    "stop", .run, scope: .node, operands: "[NODE]",
    summary: "shut a node down; it stays a member of the cluster",
    discussion: """
      Sends the node SIGTERM and waits until its process has ended. The node withdraws its workloads, lets running requests
      finish and tells the other nodes. It keeps its data and its vote, so it can simply be started again. If the node is already
      shutting down, a second signal ends it at once. Its applications keep running, cut off from other hosts; mesh-node
      node maintenance begin stops them first.

      If systemd runs the node, this command stops its unit instead, so that systemd does not restart it. To remove a node from
      the cluster, use mesh-node node leave.
      """,
    examples: ["sudo mesh-node stop"],
    options: [
      .value("timeout", "TIME", "how long to wait for the node to end (default: \(CommandLineLimits.stopTimeout.asOption))")
    ]
  ) { arguments in try await StopCommand(arguments).run() }
}

private struct StopCommand {
  private static let pause: Duration = .milliseconds(50)
  /// During a reload, the old process frees the data directory shortly before the new one locks it.
  private static let handoverMax: Duration = .seconds(3)

  private let client: AdminClient
  private let lock: NodeLock
  private let isInstalled: Bool
  private let format: OutputFormat
  private let timeout: Duration

  init(_ given: Arguments) throws {
    var arguments = given
    if let name = given.operands.first {
      guard given.operands.count == 1, (given.value("node") ?? name) == name else { throw UsageError("specify one node") }
      arguments.values["node"] = [name]
    }
    let file = try ClusterFile.load(arguments)
    let node = try file.chosenNode(arguments)
    client = AdminClient(of: node, in: file)
    lock = NodeLock(of: node, in: file)
    isInstalled = file.path == InstalledNode.clusterFile && node == file.nodeOfThisHost && Systemctl.isRunning
    format = try arguments.format
    timeout = try arguments.duration("timeout") ?? CommandLineLimits.stopTimeout
  }

  func run() async throws -> ExitStatus {
    guard access(lock.path, R_OK) == 0 || errno != EACCES else { throw forbidden }
    let localWorkloads = (try? client.call(AdminAPI.workloads, timeout: .seconds(1)))?.filter { $0.node == client.node } ?? []
    if let warning = CutOffApplications(named: localWorkloads.map { "\($0.namespace)/\($0.name)" }).warning {
      Terminal.warn(warning)
    }
    if let loss = (try? client.voterMargin(timeout: .seconds(1)))?.lossOfQuorum(without: client.node) {
      Terminal.warn("\(loss); nothing can be changed until it runs again")
    }
    let start: String
    if let unit = try supervisingUnit() {
      try unit.stop()
      start = "\(unit.systemctl.joined(separator: " ")) start \(unit.name)"
    } else {
      try await end(awaitProcess())
      start = "mesh-node start --node \(client.node)"
    }
    try show(["node": client.node, "message": "node \(client.node) has stopped; to start it again: \(start)"], as: format)
    return .done
  }

  private var forbidden: CommandFailure {
    CommandFailure("\(HostUser.current) may not stop node \(client.node); run this with sudo, or as the user that started it")
  }

  private var process: pid_t? { lock.holder() }

  private func awaitProcess() async throws -> pid_t {
    let deadline = ContinuousClock.now + Self.handoverMax
    repeat {
      if let process { return process }
      try client.requireListening()
      try await Task.sleep(for: Self.pause)
    } while ContinuousClock.now < deadline
    throw CommandFailure("node \(client.node) runs in a container or another PID namespace; stop it there")
  }

  private func end(_ id: pid_t) async throws {
    let watched = WatchedProcess(id)
    let deadline = ContinuousClock.now + timeout
    guard kill(id, SIGTERM) == 0 || errno == ESRCH else { throw forbidden }
    // A process that SIGSTOP has frozen handles no signal.
    kill(id, SIGCONT)
    // If the process cannot be watched, it counts as running while it holds the lock of the data directory.
    while watched.isWatched ? !watched.hasEnded : process == id {
      guard ContinuousClock.now < deadline else {
        throw CommandFailure(
          "node \(client.node) (process \(id)) is still shutting down after \(Int(timeout.inSeconds)) s; "
            + "run this command again to end it at once")
      }
      try await Task.sleep(for: Self.pause)
    }
  }

  private func supervisingUnit() throws -> SystemdUnit? {
    guard Systemctl.isRunning else { return nil }
    let process = process
    if let unit = process.flatMap(SystemdUnit.init(withMainProcess:)) { return unit }
    guard isInstalled else { return nil }
    // The package's unit may be between two starts, or in a reload.
    return SystemService.isActive ? SystemdUnit(name: InstalledNode.unit, systemctl: ["systemctl"]) : nil
  }
}

private struct SystemdUnit {
  let name: String
  /// The `systemctl` command, with `--user` for a unit of a per-user systemd instance.
  let systemctl: [String]

  func stop() throws { try ChildProcess.output(of: systemctl + ["stop", name]) }
}

extension SystemdUnit {
  /// Finds the service whose main process this is. Nil for a process that is merely in a service's control group, as under sshd.
  fileprivate init?(withMainProcess process: pid_t) {
    let groups = (HostFile.text("/proc/\(process)/cgroup") ?? "").split { $0 == "/" || $0 == "\n" }
    guard let unit = groups.last(where: { $0.hasSuffix(".service") }) else { return nil }
    self.init(
      name: String(unit), systemctl: groups.contains { $0.hasPrefix("user@") } ? ["systemctl", "--user"] : ["systemctl"])
    let main = try? ChildProcess.output(of: systemctl + ["show", "--value", "--property", "MainPID", name])
    guard main == "\(process)\n" else { return nil }
  }
}
