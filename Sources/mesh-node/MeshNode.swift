import Admin
import CLinux
import Glibc
import Networking
import Nodes
import Primitives

/// The command line: finds the command, parses its options, runs it, and turns errors into words and exit codes.
@main
struct MeshNode {
  /// In the order of the help.
  static let commands: [Command] = [
    .demo, .bootstrap, .join, .initialize, .start, .stop, .reload, .check,
    .run, .exec, .adopt, .attach, .detach, .containerRuntime, .withdraw, .floatingAddress, .grantUser,
    .dashboard, .members, .roles, .sites, .status, .services, .workloads, .top, .edges, .tap, .explain, .describe, .config,
    .apply, .get, .edit, .delete, .analyze, .export, .history, .rollback, .trial, .kubeconfig,
    .rollout, .gateway, .expose, .site,
    .allow, .policy, .secret, .certificates, .keepCertificate, .authority, .harden, .rotateGossipKey, .rotateJoinSecret,
    .token, .grant, .drain, .undrain, .maintenance, .cleanFirewall, .leave, .forget, .backup, .restore, .recoverQuorum,
    .diagnose, .version, .completion,
  ]

  static func main() {
    ProcessSettings.ignoreBrokenPipe()
    DispatchLog.silence()
    var words = Array(ProgramArguments.all.dropFirst())
    if words.first == Shell.requestWord {
      for line in Shell.reply(to: Array(words.dropFirst()), commands: commands) { Terminal.line(line) }
      ExitStatus.done.endProcess()
    }
    // Options may stand before the command, as in `mesh-node -n shop get services`.
    let leading = takeLeadingOptions(&words)
    if words.first == "--version" { words[0] = Command.version.name }
    if words.first == "help" { words = words.dropFirst().prefix { !$0.hasPrefix("-") && $0 != "help" } + ["--help"] }
    guard let word = words.first, word != "--help", word != "-h" else {
      Terminal.line(Help.overview(commands))
      ExitStatus.done.endProcess()
    }
    guard let command = commands.named(word) else {
      let advice = Hints.answer(toCommand: word, among: commands).map { "; \($0)" } ?? ""
      finish(usage: "there is no command '\(Terminal.clean(word))'\(advice)", command: nil)
    }
    let name = command.name
    let rest = leading + Array(words.dropFirst())
    do {
      // Before any other thread exists, so that all of them leave these signals to the descriptor.
      if name == Command.start.name { try Signals.install(adding: [NodeProcess.restartSignal]) }
      if [Command.run, .demo].contains(where: { $0.name == name }) { try Signals.install() }
      if name == Command.exec.name { try Signals.install(adding: ForegroundCommand.forwardedSignals) }
      if name == Command.attach.name, rest.contains(where: { $0.hasPrefix("--pid") || $0.hasPrefix("--foreground") }) {
        try Signals.install()
      }
    } catch { finish(usage: "\(error)", command: name) }
    Task { @concurrent in await run(command, rest) }
    // An asynchronous `main` would wait with all signals unblocked (dispatch_main on Linux), and be killed by them.
    while true { Glibc.pause() }
  }

  private static func run(_ command: Command, _ words: [String]) async -> Never {
    var name = command.name
    do {
      let arguments = try Arguments(words, for: command)
      if let subcommand = arguments.subcommand { name += " \(subcommand.name)" }
      if arguments.flag("help") {
        Terminal.line(Help.command(command, arguments.subcommand))
        ExitStatus.done.endProcess()
      }
      try await command.run(arguments).endProcess()
    } catch let error as UsageError {
      finish(usage: error.message, command: name)
    } catch let error as AdminFailure {
      Terminal.errorLine(Terminal.styled("error: ", .red) + error.message)
      for line in findingLines(error.findings) { Terminal.errorLine(line) }
    } catch let error as CommandFailure {
      Terminal.errorLine(Terminal.styled("error: ", .red) + error.message)
      if let advice = error.advice?() { Terminal.errorLine(advice) }
    } catch {
      Terminal.errorLine(Terminal.styled("error: ", .red) + "\(error)")
    }
    ExitStatus.failed.endProcess()
  }

  private static func takeLeadingOptions(_ words: inout [String]) -> [String] {
    var leading: [String] = []
    while let word = words.first, word.hasPrefix("-"), !["--help", "-h", "--version"].contains(word) {
      leading.append(words.removeFirst())
      let takesValue = (commonOptions + commands.flatMap(\.options)).contains {
        $0.placeholder != nil && $0.isSpelled(word)
      }
      if takesValue, !words.isEmpty { leading.append(words.removeFirst()) }
    }
    return leading
  }

  private static func finish(usage message: String, command: String?) -> Never {
    Terminal.errorLine(Terminal.styled("usage error: ", .red) + message)
    Terminal.errorLine("see: mesh-node \(command.map { $0 + " " } ?? "")--help")
    ExitStatus.usage.endProcess()
  }
}
