import AdminProtocol
import Glibc
import NodeSetup
import SnapshotModel

extension Command {
  static let exec = Command(
    "exec", .workloads, scope: .node, program: "[-- COMMAND ...]", summary: "run one command or a shell inside the mesh",
    discussion: """
      Runs COMMAND, or $SHELL without one, as a captured workload that has no port. It can resolve the mesh's names, and its
      calls carry an identity. The command keeps the terminal, and exec ends with its exit code or signal.
      """,
    examples: [
      "sudo mesh-node exec -- nginx -t",
      "sudo mesh-node exec --service-account admin --user postgres -- psql -h db",
      "mesh-node exec --service-account web",
    ],
    options: [
      .value("service-account", "NAME", "the service account in its identity (default: that of --service)"),
      .value("namespace", short: "n", "NAMESPACE", "its namespace (default: \(OptionDefault.namespace))"),
      .value("service", "NAME", "its name in metrics and logs (label app; default: exec)"),
      .value("label", "KEY=VALUE", "a further label; repeatable"),
      .value("user", "NAME", "run COMMAND as this user; needs root"),
      .value(
        "capture", "MODE", "host, or private for its own network (default: host for root, else private)",
        values: .oneOf(["host", "private"])),
    ] + CaptureOptions.all.filter { $0.name != "exclude-inbound" }, formats: []
  ) { arguments in try execute(arguments).imitate() }

  private static func execute(_ arguments: Arguments) throws -> ChildProcess.ExitReason {
    let file = try ClusterFile.load(arguments)
    let node = try file.chosenNode(arguments)
    let client = AdminClient(of: node, in: file)
    let command = arguments.trailing.flatMap { $0.isEmpty ? nil : $0 } ?? [currentEnvironment()["SHELL"] ?? "/bin/sh"]
    let options = try CaptureOptions(arguments)
    let mode = try CaptureMode(named: arguments.value("capture") ?? (geteuid() == 0 ? "host" : "private"))
    guard options.isEmpty || mode == .host else { throw UsageError("--exclude and --fail-closed need --capture host") }
    let user = try arguments.value("user").flatMap { try HostUser.other(named: $0, toStart: command[0]) }
    var request = try WorkloadRequest(arguments, defaultService: WorkloadFacts.commandService)
    // This name is also used for the command's control group.
    request.name = "exec-pid-\(getpid())"
    try Server.code.validate(request, nodeAddress: node.address)
    try client.requirePermission(for: "exec")
    // Do this before changing anything, since it may re-execute this program.
    let network = mode == .private ? try ApplicationNetwork(with: applicationAddress(node.address), for: client) : nil
    let names = try freeNames(in: request.namespace, at: client)
    let captured = mode == .host ? CapturedProcesses(startedFor: request, as: user) : nil
    defer { captured?.removeGroup() }
    request.hostCapture = captured.map { options.request(for: $0.selector) }
    request.name = names[0]
    bypassNameDaemons()
    let connection = RegistrationConnection(client: client, request: request, network: network, user: user)
    return try ForegroundCommand(connection: connection, spareNames: Array(names.dropFirst()))
      .run(command, as: user, workloadSocket: file.workloadSocketPath(of: node))
  }

  /// Candidate names: the lowest free number, then a few random ones for concurrent commands. Numbers are reused, since each
  /// workload name is a metric label, and cron may run a command every minute.
  private static func freeNames(in namespace: String, at client: AdminClient) throws -> [String] {
    // A user with only a grant may not list workloads.
    let workloads = client.isForbidden ? [] : try client.call(AdminAPI.workloads)
    let taken = Set(workloads.filter { $0.node == client.node && $0.namespace == namespace }.map(\.name))
    let free = (1...taken.count + 64).map { "exec-\($0)" }.filter { !taken.contains($0) }
    return [free[0]] + free.dropFirst().shuffled().prefix(8)
  }
}
