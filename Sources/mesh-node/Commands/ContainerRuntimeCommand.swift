import Glibc

extension Command {
  static let containerRuntime: Command = Command(
    "container-runtime", .workloads, scope: .node, operands: "SUBCOMMAND",
    summary: "capture Docker's containers before their first instruction",
    discussion: """
      Without the runtime, an attached container is captured a moment after its start, and withdrawn only as it stops.
      Containers that are not attached start as before, also while the node is down. The command needs root.
      """,
    subcommands: [
      Subcommand(
        "install", scope: .node, summary: "make it Docker's default runtime, without restarting a container",
        examples: ["sudo mesh-node container-runtime install --dry-run"], options: ["dry-run"]),
      Subcommand(
        "remove", scope: .node, summary: "give new containers runc again",
        examples: ["sudo mesh-node container-runtime remove"],
        options: ["dry-run"]),
      Subcommand(
        "hold", scope: .node, operands: "BUNDLE [SIGNAL]",
        summary: "wait until a container is captured or withdrawn; the runtime runs this",
        examples: ["mesh-node container-runtime hold /run/containerd/io.containerd.runtime.v2.task/moby/ID"]),
    ],
    options: [.flag("dry-run", "say what would change")]
  ) { arguments in
    guard geteuid() == 0 else { throw CommandFailure("only root can do this: sudo mesh-node container-runtime …") }
    let (format, isDryRun, operands) = (try arguments.format, arguments.flag("dry-run"), arguments.operands)
    var lines: [String] = []
    switch (operands.first, operands.count) {
    case ("install", 1): lines = try await ContainerRuntime().install(isDryRun: isDryRun)
    case ("remove", 1): lines = try await ContainerRuntime().remove(isDryRun: isDryRun)
    case ("hold", 2), ("hold", 3):
      try ContainerRuntime.hold(bundle: operands[1], signal: operands.dropFirst(2).first.map { Int32($0) ?? 0 })
    default: throw UsageError("expected container-runtime install or container-runtime remove")
    }
    try show(["message": lines.joined(separator: "\n")], as: format) { _ in lines }
    return .done
  }
}
