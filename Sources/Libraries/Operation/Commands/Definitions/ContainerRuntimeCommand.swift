import Glibc

extension Command {
  static let containerRuntime = Command(
    "container-runtime", .workloads, scope: .node, operands: "SUBCOMMAND",
    summary: "capture containers before their first instruction",
    discussion: """
      It sets up a runtime for Docker and a hook for podman. Without them, an attached container is captured a moment after its
      start. Containers that are not attached start as before, also while the node is down. The command needs root.
      """,
    subcommands: [
      Subcommand(
        name: "install", scope: .node, summary: "set it up for the engines of this host, without restarting a container",
        examples: ["sudo mesh-node workload container-runtime install --dry-run"], options: ["dry-run"]),
      Subcommand(
        name: "remove", scope: .node, summary: "let containers start without the mesh again",
        examples: ["sudo mesh-node workload container-runtime remove"],
        options: ["dry-run"]),
      Subcommand(
        name: "hold", scope: .node, operands: "BUNDLE [SIGNAL] | -",
        summary: "wait until a container is captured or withdrawn; the runtime and the hook run this",
        examples: ["mesh-node workload container-runtime hold /run/containerd/io.containerd.runtime.v2.task/moby/ID"]),
    ],
    options: [.flag("dry-run", "say what would change")]
  ) { arguments in
    try requireRoot(arguments)
    let isDryRun = arguments.flag("dry-run")
    let operands = arguments.operands
    var lines: [String] = []
    switch (operands.first, operands.count) {
    case ("install", 1):
      let hasDocker = ContainerRuntime.hasEngine
      let unsupported = ContainerRuntime.unsupportedEngine
      guard hasDocker || PodmanHook.hasEngine else {
        throw CommandFailure(unsupported ?? "docker.service does not run here, and podman is not installed")
      }
      if let unsupported { lines.append(unsupported) }
      if hasDocker { lines += try await ContainerRuntime().install(isDryRun: isDryRun) }
      if PodmanHook.hasEngine { lines += try PodmanHook.install(isDryRun: isDryRun) }
    case ("remove", 1):
      let hasScript = access(ContainerRuntime.scriptPath, F_OK) == 0
      guard ContainerRuntime.hasEngine || !hasScript else {
        throw CommandFailure("docker.service does not run, so it cannot say which containers need the runtime; start it")
      }
      if hasScript { lines += try await ContainerRuntime().remove(isDryRun: isDryRun) }
      if PodmanHook.isInstalled { lines += try PodmanHook.remove(isDryRun: isDryRun) }
      if lines.isEmpty { lines = ["neither the runtime nor the hook is installed"] }
    case ("hold", 2) where operands[1] == "-": try ContainerHold().holdInPodman()
    case ("hold", 2), ("hold", 3):
      try ContainerHold().holdInDocker(bundle: operands[1], signal: operands.dropFirst(2).first.map { Int32($0) ?? 0 })
    default: throw UsageError("expected container-runtime install or container-runtime remove")
    }
    return try report(lines, arguments)
  }
}
