extension Command {
  static let completion = Command(
    "completion", .other, scope: .node, operands: Shell.allCases.map(\.rawValue).joined(separator: "|"),
    summary: "print the completion script for a shell",
    discussion: """
      The script completes commands, options and kinds. If a node runs on this host, it also completes the names of nodes,
      services, workloads, namespaces and objects. The package installs all three scripts. Without the package, add one
      of these lines to your shell's start-up file.
      """,
    examples: [
      "source <(mesh-node completion bash)",
      "source <(mesh-node completion zsh)",
      "mesh-node completion fish | source",
    ], formats: []
  ) { arguments in
    guard arguments.operands.count == 1, let shell = Shell(rawValue: arguments.operands[0]) else {
      throw UsageError("specify one shell: bash, zsh or fish")
    }
    Terminal.line(shell.script)
    return .done
  }
}
