import Glibc
import NodeSetup

extension Command {
  static let maintenance = Command(
    "maintenance", .operate, scope: .node, operands: "SUBCOMMAND", summary: "take this host out of service, or bring it back",
    discussion: """
      A node that stops cuts its running applications off from their peers. These commands keep the order that a database
      cluster needs. They are for a node that the package has installed, and need root.

      The maintenance lasts until the units are healthy again. Neither a reboot nor systemctl starts them or the node before
      maintenance end. The node keeps its vote, and the other nodes report no error about it.
      """,
    subcommands: [
      Subcommand(
        name: "begin", scope: .node, summary: "stop the attached units, then the node",
        discussion: "It refuses while containers or other workloads run on this node, or if the mesh would lose its quorum.",
        examples: ["sudo mesh-node node maintenance begin"], options: ["force"]),
      Subcommand(
        name: "end", scope: .node, summary: "start the node, then the units that ran before, and wait until they are healthy",
        examples: ["sudo mesh-node node maintenance end"], options: ["timeout"]),
    ],
    options: [
      .flag("force", "begin although other workloads run, or the mesh loses its quorum"),
      .value(
        "timeout", "TIME",
        "how long the node and the units may take to become healthy (default: \(OptionDefault.maintenanceTimeout.asOption))"),
    ]
  ) { arguments in
    guard arguments.operands == ["begin"] || arguments.operands == ["end"] else {
      throw UsageError("expected maintenance begin or maintenance end")
    }
    guard geteuid() == 0 else {
      throw CommandFailure("only root can do this: sudo mesh-node node maintenance \(arguments.operands[0])")
    }
    guard Systemctl.isRunning, try ClusterFile.load(arguments).path == InstalledNode.clusterFile else {
      throw CommandFailure("systemd does not run this node; stop its applications, then run mesh-node stop")
    }
    let format = try arguments.format
    let maintenance = Maintenance(
      client: try AdminClient(arguments), timeout: try arguments.duration("timeout") ?? OptionDefault.maintenanceTimeout)
    let message =
      try await arguments.operands == ["end"] ? maintenance.end() : maintenance.begin(isForced: arguments.flag("force"))
    try show(["node": maintenance.client.node, "message": message], as: format)
    return .done
  }
}
