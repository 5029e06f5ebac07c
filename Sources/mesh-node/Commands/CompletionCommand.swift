extension Command {
  static let completion = Command(
    "completion", .other, operands: Shell.allCases.map(\.rawValue).joined(separator: "|"),
    summary: "print the script that completes commands, options and kinds in a shell",
    discussion: """
      The Debian package installs all three scripts. Without it, put one line into the shell's start-up file.
      examples:
        source <(mesh-node completion bash)
        source <(mesh-node completion zsh)
        mesh-node completion fish | source
      """
  ) { arguments in
    guard arguments.operands.count == 1, let shell = Shell(rawValue: arguments.operands[0]) else {
      throw UsageError("name one shell: bash, zsh or fish")
    }
    Terminal.line(shell.script)
    return .done
  }
}
