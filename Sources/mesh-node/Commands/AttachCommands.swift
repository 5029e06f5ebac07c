import Admin
import Capture
import Glibc
import Nodes
import Primitives

extension Command {
  static let attach = Command(
    "attach", .run, operands: "UNIT | --pid PID",
    summary: "make a systemd service or a container a workload, without changing it",
    discussion: """
      For a UNIT it writes a drop-in: from its next start on, the service's connections and DNS queries are captured. The
      unit's name is the default of --service.
      With --pid it captures the network of a container, and runs until the container ends. Both need root.
      examples:
        mesh-node attach reviews --service-account reviews --version v2 --port 9080 --now
        mesh-node attach postgresql@15-main --service db --service-account db --port 5432 --protocol tcp --fail-closed
        mesh-node attach --pid $(podman inspect -f '{{.State.Pid}}' web) --service web --service-account web --port 8000
      """,
    options: workloadOptions + [
      .flag("now", "restart UNIT, if it runs"), .value("pid", "PID", "a process of the container"),
    ]
  ) { arguments in
    guard arguments.operands.count == (arguments.value("pid") == nil ? 1 : 0) else {
      throw UsageError("name one unit, or a container's process: mesh-node attach UNIT --port PORT")
    }
    try requireRoot(arguments)
    return try arguments.operands.first.map { try attachUnit(AttachedUnit($0), arguments) } ?? attachContainer(arguments)
  }

  static let detach = Command(
    "detach", .run, operands: "UNIT... | --all", summary: "take attached systemd services out of the mesh",
    discussion: """
      Withdraws the workloads and removes their drop-ins. The services keep running.
      examples:
        mesh-node detach reviews
        mesh-node detach --all
      """,
    options: [.flag("all", "all attached units, and the rules and routes that a stopped node has left")]
  ) { arguments in
    let isAll = arguments.flag("all")
    guard isAll == arguments.operands.isEmpty else { throw UsageError("name the units to detach, or say --all") }
    try requireRoot(arguments)
    let units = isAll ? AttachedUnit.all : try arguments.operands.map { try AttachedUnit($0) }
    for unit in units { try unit.detach() }
    var lines = units.map { "\($0.service) is detached" }
    if isAll {
      let isClean = try HostFirewall.removeLeftovers()
      lines.append(isClean ? "no capture rules are left" : "the running node removes its rules with its last captured workload")
    }
    return try report(lines, arguments)
  }

  static let withdraw = Command(
    "withdraw", .run, operands: "WORKLOAD", summary: "stop traffic to a workload of this node, ahead of its stop",
    discussion: """
      Returns when no node chooses the workload any more and it has answered its requests. Its own calls go on. It gets traffic
      again when it registers anew.
      example:
        mesh-node withdraw reviews-v2
      """,
    options: [.value("namespace", short: "n", "NAME", "its namespace (default: default)")]
  ) { arguments in
    guard arguments.operands.count == 1, let name = arguments.operands.first else {
      throw UsageError("name one workload: mesh-node withdraw reviews-v2")
    }
    let message = try AdminClient(arguments).withdraw(name, in: arguments.value("namespace") ?? "default")
    return try report(["\(name): \(message)"], arguments)
  }

  /// Those of `run` that are not about starting a command.
  private static var workloadOptions: [CommandOption] {
    Command.run.options.filter { !["capture", "cgroup", "user", "stop-timeout", "forward"].contains($0.name) }
  }

  private static func requireRoot(_ arguments: Arguments) throws {
    guard geteuid() == 0 else { throw CommandFailure("only root can do this: sudo mesh-node \(arguments.command) …") }
  }

  private static func report(_ lines: [String], _ arguments: Arguments) throws -> ExitStatus {
    try show(["message": lines.joined(separator: "\n")], as: arguments.format) { _ in lines }
    return .done
  }

  private static func attachUnit(_ unit: AttachedUnit, _ arguments: Arguments) throws -> ExitStatus {
    let file = try ClusterFile.load(arguments)
    guard let path = realpath(file.path, nil) else { throw CommandFailure("\(file.path): \(errorText(errno))") }
    defer { free(path) }
    let node = try file.chosenNode(arguments)
    let place = ["--config=\(String(cString: path))", "--node=\(node.name)"]
    let given = workloadOptions.flatMap { option in
      arguments.flag(option.name) ? ["--\(option.name)"] : arguments.allValues(option.name).map { "--\(option.name)=\($0)" }
    }
    var options = AttachedUnit.Options()
    options.run = place + (arguments.value("service") == nil ? ["--service=\(unit.name.prefix { $0 != "@" })"] : []) + given
    let request = try WorkloadRequest(Arguments(options.run, for: .run))
    try request.validate(nodeAddress: node.address)
    options.withdraw = place + ["--namespace=\(request.namespace)", request.workloadName]
    options.failsClosed = try CaptureOptions(arguments).failsClosed
    try unit.attach(options)
    var lines = ["\(unit.service) is attached as \(request.namespace)/\(request.workloadName) by \(unit.dropInPath)"]
    if request.takesCallersForLocal {
      lines.append(
        "on loopback it sees every caller as a local one; if it trusts those, attach it with --client-address caller")
    }
    if arguments.flag("now"), try Systemctl.property("ActiveState", of: unit.service) == "active" {
      Terminal.errorLine("restarting \(unit.service) …")
      try unit.restart()
    } else {
      lines.append("it is captured from its next start: systemctl restart \(unit.service)")
    }
    return try report(lines, arguments)
  }

  private static func attachContainer(_ arguments: Arguments) throws -> ExitStatus {
    let options = try CaptureOptions(arguments)
    guard !options.failsClosed, !arguments.flag("now") else {
      throw UsageError("--fail-closed and --now are for units; a container's connections wait while no node runs")
    }
    let client = try AdminClient(arguments)
    var request = try WorkloadRequest(arguments)
    let container = try Container(joining: pid_t(try arguments.number("pid", default: 0, in: 1...UInt64(pid_t.max))))
    let address = try request.address.map(applicationAddress) ?? container.address
    request.address = "\(address)"
    let ports = options.exclusions.capturedPorts(of: request.ports, listeningAt: address)
    let network = try ApplicationNetwork(ofContainerAt: address, ports: ports, options.exclusions, for: client)
    defer { for routes in Routes.allCases { try? routes.remove() } }
    return try WorkloadSupervisor(
      client: client, request: request, command: [], user: nil, stopTimeout: .zero, workloadSocket: "", network: network,
      container: container
    ).run()
  }
}
