import Capture
import Glibc
import NodeSetup

extension Command {
  static let attach = Command(
    "attach", .workloads, scope: .node, operands: "UNIT | --compose PROJECT | --container NAME | --pid PID",
    summary: "make workloads of a systemd unit, a container or a Compose project",
    discussion: """
      For a service, template, socket or timer, it writes systemd drop-ins. From its next start, the service's connections and DNS
      queries are captured. Containers of podman and Docker are captured at once, and again after each restart. With --pid,
      the command captures the network of a process and runs until that process ends. All forms need root.

      A Compose project becomes a namespace, and each of its services a service with its own account. --port is SERVICE=PORT
      there. Policies apply to every TCP port of a unit or container; --port gives one a name, a protocol and the
      health check.

      --service defaults to the name of the unit or container, if that is free; replicas need the option. --port
      defaults to the ports of a socket or container. If the application listens on 127.0.0.1 only, add --address 127.0.0.1.

      A port that other hosts cannot reach stays closed to their workloads until you run mesh-node policy allow.
      """,
    examples: [
      "sudo mesh-node attach reviews --version v2 --port 9080 --now",
      "sudo mesh-node attach postgresql@15-main --service db --port 5432 --address 127.0.0.1 --protocol tcp --fail-closed",
      "sudo mesh-node attach invoice.socket --now",
      "sudo mesh-node attach --container web",
      "sudo mesh-node attach --compose shop",
    ],
    options: ContainerSelector.options + [
      .flag("now", "capture UNIT at once: restart a running service, and wait until it listens again"),
      .value("except", "SERVICE", "leave this service of the project outside the mesh; repeatable"),
      .flag("ignore-health", "do not let the engine's health check choose among replicas"),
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
    let containerOptions = ["engine-socket", "foreground", "except", "join", "only-project", "ignore-health"]
    if selectors.isEmpty, let option = containerOptions.first(where: { arguments.flag($0) || arguments.value($0) != nil }) {
      throw UsageError("--\(option) is for --compose, --container and --container-label")
    }
    try requireRoot(arguments)
    try arguments.warnOfMistypedLabels()
    if let selector = selectors.first { return try await attachContainers(AttachedContainers(selector), arguments) }
    guard let unit = arguments.operands.first else { return try attachProcess(arguments) }
    return try await report(UnitAttacher(unit, arguments).run(), arguments)
  }

  static let detach = Command(
    "detach", .workloads, scope: .node, traits: [.fitsEitherCluster],
    operands: "UNIT... | --compose PROJECT | --container NAME | --all",
    summary: "take attached units and containers out of the mesh",
    discussion: """
      Withdraws the workloads and removes what attach has written. The applications keep running. The open connections of a
      unit run out through the node; those of a container end. The command first warns about calls of the last 15 minutes
      that will fail.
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
    let namesTargets = !arguments.operands.isEmpty || !selectors.isEmpty
    guard isAll != namesTargets else {
      throw UsageError("specify the units to detach, or --all")
    }
    try requireRoot(arguments)
    let units = isAll ? AttachedUnit.all : try arguments.operands.map { try AttachedUnit($0) }
    let containers = isAll ? AttachedContainers.all : selectors.map(AttachedContainers.init)
    for unit in units { try unit.requireAttached() }
    for attached in containers { try attached.requireAttached() }
    var lines = try await Detachment(
      units: units, containers: containers, client: try? AdminClient(arguments), isOfAll: arguments.flag("all")
    ).run()
    if isAll {
      let isClean = try HostFirewall.removeLeftovers()
      if isClean { unlink(InstalledNode.guardsFile) }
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
    options: [.value("namespace", short: "n", "NAMESPACE", "its namespace (default: \(OptionDefault.namespace))")]
  ) { arguments in
    guard arguments.operands.count == 1, let written = arguments.operands.first else {
      throw UsageError("specify one workload: mesh-node workload withdraw reviews-v2")
    }
    let (namespace, name) = try arguments.qualified(written)
    let message = try AdminClient(arguments).withdraw(name, in: namespace)
    return try report(["\(name): \(message)"], arguments)
  }

  static func requireRoot(_ arguments: Arguments) throws {
    guard geteuid() == 0 else { throw CommandFailure("only root can do this: sudo mesh-node \(arguments.command) …") }
  }
}
