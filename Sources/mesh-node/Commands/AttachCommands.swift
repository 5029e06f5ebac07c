import Admin
import Capture
import Glibc
import Networking

extension Command {
  static let attach = Command(
    "attach", .workloads, scope: .node, operands: "UNIT | --compose PROJECT | --container NAME | --pid PID",
    summary: "make workloads of a systemd unit, a container or a Compose project",
    discussion: """
      For a service, socket or timer, it writes systemd drop-ins. From its next start, the service's connections and DNS
      queries are captured. Containers of podman and Docker are captured at once, and again after each restart. With --pid,
      the command captures the network of a process and runs until that process ends. All forms need root.

      A Compose project becomes a namespace, and each of its services a service with its own account. --port is SERVICE=PORT
      there, for a port that the project does not declare.

      --service defaults to the name of the unit or container, and --port to the ports of a socket or container. If the
      application listens on 127.0.0.1 only, add --address 127.0.0.1.
      """,
    examples: [
      "sudo mesh-node attach reviews --service-account reviews --version v2 --port 9080 --now",
      "sudo mesh-node attach postgresql@15-main --service db --service-account db --port 5432 --address 127.0.0.1 --protocol tcp --fail-closed",
      "sudo mesh-node attach invoice.socket --service-account invoice --now",
      "sudo mesh-node attach --container web --service-account web",
      "sudo mesh-node attach --compose shop",
    ],
    options: ContainerSelector.options + [
      .flag("now", "capture UNIT at once, which restarts a running service"),
      .value("except", "SERVICE", "leave this service of the project outside the mesh; repeatable"),
      .flag("ignore-health", "send requests to a container whatever the engine's health check says"),
      .flag("join", "share the project's services with the workloads that its namespace has already"),
      .value(
        "only-project", "PROJECT", "select only containers of this project (default: the one that has the labelled service)"),
      .value("engine-socket", "FILE", "the socket of the container engine (default: Docker's or podman's)"),
      .flag("foreground", "follow the containers in this process, instead of installing a unit that does"),
      .value("pid", "PID", "capture the network of this process"),
    ] + AttachOptions.all,
    everydayOptions: [
      "now", "container", "compose", "service", "version", "namespace", "service-account", "port", "address", "protocol",
    ]
  ) { arguments in
    let selectors = try ContainerSelector.all(in: arguments)
    guard arguments.operands.count + selectors.count + arguments.allValues("pid").count == 1 else {
      throw UsageError("specify one unit, container or process: mesh-node attach UNIT --port PORT")
    }
    let ofContainers = ["engine-socket", "foreground", "except", "join", "only-project", "ignore-health"]
    if selectors.isEmpty, let option = ofContainers.first(where: { arguments.flag($0) || arguments.value($0) != nil }) {
      throw UsageError("--\(option) is for --compose, --container and --container-label")
    }
    try requireRoot(arguments)
    if let selector = selectors.first { return try await attachContainers(AttachedContainers(selector), arguments) }
    return try arguments.operands.first.map { try attachUnit(AttachedUnit($0), arguments) } ?? attachProcess(arguments)
  }

  static let detach = Command(
    "detach", .workloads, scope: .node, operands: "UNIT... | --compose PROJECT | --container NAME | --all",
    summary: "take attached units and containers out of the mesh",
    discussion: """
      Withdraws the workloads and removes what attach has written. The applications keep running. The open connections of a
      unit run out through the node; those of a container end. The command warns about calls of the last 15 minutes that would
      now fail.
      """,
    examples: [
      "sudo mesh-node detach reviews",
      "sudo mesh-node detach --container web",
      "sudo mesh-node detach --all",
    ],
    options: ContainerSelector.options + [
      .flag("all", "detach everything, and remove the firewall rules and routes that a stopped node has left behind")
    ]
  ) { arguments in
    let isAll = arguments.flag("all")
    let selectors = try ContainerSelector.all(in: arguments) { AttachedContainers.all.contains(AttachedContainers($0)) }
    guard isAll == (arguments.operands.isEmpty && selectors.isEmpty) else {
      throw UsageError("specify the units to detach, or --all")
    }
    try requireRoot(arguments)
    let units = isAll ? AttachedUnit.all : try arguments.operands.map { try AttachedUnit($0) }
    let containers = isAll ? AttachedContainers.all : selectors.map(AttachedContainers.init)
    for unit in units { try unit.requireAttached() }
    for attached in containers { try attached.requireAttached() }
    let files = units.map(\.optionsFile) + containers.map(\.optionsFile)
    let client = try? AdminClient(arguments)
    let services = files.compactMap(\.service) + containers.flatMap { $0.servicesOfProject(client) }
    let broken = BrokenCalls(of: services, client: client)
    let checked = CheckedServices(of: files, client: client)
    for file in units.map(\.optionsFile) {
      guard let namespace = file.service?.namespace, let workload = file.workload else { continue }
      _ = try? client?.call(AdminAPI.detach, ["namespace": namespace, "workload": workload])
    }
    try AttachedUnit.detach(units)
    for attached in containers { try attached.detach() }
    var warnings = await broken.warnings + checked.conclude()
    for (namespace, name) in services {
      if let warning = await client?.forgetDetached(name, in: namespace) { warnings.append(warning) }
    }
    for warning in warnings { Terminal.warn(warning) }
    var lines = (units.map(\.unit) + containers.map(\.selector.description)).map { "\($0) is detached" }
    let status = try? client?.call(AdminAPI.status)
    let replaced = (status?.replacedProcesses ?? []).compactMap(\.connections).reduce(0, +)
    if case let count = (status?.leftoverConnections ?? 0) + replaced, count > 0 {
      let part = replaced > 0 ? ", \(replaced) of them in replaced processes" : ""
      lines.append("open connections that still pass the node: \(count)\(part); stop it only when mesh-node status shows none")
    }
    if isAll {
      let isClean = try HostFirewall.removeLeftovers()
      lines.append(
        isClean
          ? "no capture rules are left" : "the running node removes its rules when no captured workload or connection is left")
    }
    lines += try SavedFirewall.removeMeshTables()
    return try report(lines, arguments)
  }

  static let withdraw = Command(
    "withdraw", .workloads, scope: .node, operands: "WORKLOAD", summary: "stop sending traffic to a workload of this node",
    discussion: """
      Use it before you stop the application. It returns when no node selects the workload any more and its running requests
      have finished. The workload can still make calls. It gets traffic again when you restart its mesh-node run or its
      attached unit.
      """,
    examples: ["mesh-node workload withdraw reviews-v2"],
    options: [.value("namespace", short: "n", "NAMESPACE", "its namespace (default: default)")]
  ) { arguments in
    guard arguments.operands.count == 1, let name = arguments.operands.first else {
      throw UsageError("specify one workload: mesh-node workload withdraw reviews-v2")
    }
    let message = try AdminClient(arguments).withdraw(name, in: arguments.value("namespace") ?? "default")
    return try report(["\(name): \(message)"], arguments)
  }

  static func requireRoot(_ arguments: Arguments) throws {
    guard geteuid() == 0 else { throw CommandFailure("only root can do this: sudo mesh-node \(arguments.command) …") }
  }

  private static func attachUnit(_ named: AttachedUnit, _ arguments: Arguments) throws -> ExitStatus {
    var unit = named
    let facts = try unit.resolve()
    let workload = try AttachOptions(arguments, defaults: ["--service=\(unit.serviceName)"] + socketDefaults(facts, arguments))
    let request = workload.request
    var options = AttachedUnit.Options()
    options.run = workload.run
    options.withdraw = workload.place + ["--namespace=\(request.namespace)", request.workloadName]
    options.failsClosed = try CaptureOptions(arguments).failsClosed
    // An HTTP server gains more from being withdrawn before it stops.
    unit.isPersistent = unit.kind == .service && facts.leavesProcesses && request.protocol == "tcp"
    try unit.attach(options)
    var lines = ["\(unit.unit) is attached as \(request.namespace)/\(request.workloadName) by \(unit.dropInPath)"]
    if request.takesCallersForLocal {
      lines.append(
        "on loopback it sees every caller as a local one; if it trusts those, attach it with --client-address caller")
    }
    if arguments.flag("now"), try Systemctl.property("ActiveState", of: unit.unit) == "active" {
      if unit.kind == .service { Terminal.errorLine("restarting \(unit.service) …") }
      try unit.restart()
    } else if unit.hasPersistentRegistration {
      lines.append("the new options hold after this, which ends its connections: systemctl restart \(unit.persistentService)")
    } else if unit.kind == .service {
      lines.append("it is captured from its next start: systemctl restart \(unit.service)")
    } else {
      lines.append("it is captured from the next start of \(unit.unit) or its service; --now does it at once")
    }
    if let socket = facts["TriggeredBy"].split(separator: " ").first(where: { $0.hasSuffix(".socket") }), request.port != 0 {
      lines.append("while it is stopped, no call of the mesh starts it; for that, detach it and attach \(socket)")
    }
    return try report(lines, arguments)
  }

  /// A socket unit says where it listens. A health check that connects would keep its service running.
  private static func socketDefaults(_ facts: UnitFacts, _ arguments: Arguments) -> [String] {
    let wanted = arguments.value("port") == nil ? nil : (try? WorkloadRequest(arguments, defaultService: ""))?.port
    guard let address = facts.listeners.first(where: { wanted == nil || $0.port == wanted })?.ip else { return [] }
    let ports = facts.listeners.filter { $0.ip == address || $0.ip?.isUnspecified == true }.compactMap(\.port)
    let hasCheck = ["health-path", "health-grpc", "health-exec"].contains { arguments.value($0) != nil }
    return Set(ports).sorted().map { "--port=\($0)" } + (address.isUnspecified ? [] : ["--address=\(address)"])
      + (hasCheck ? [] : ["--health-listening"])
  }
}
