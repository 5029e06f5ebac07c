import AdminProtocol
import CLinux
import Glibc
import Networking
import NodeSetup

/// The command line: finds the command, parses its options, runs it, and turns errors into words and exit codes.
public enum Dispatcher {
  public static func main(with server: any ServerCode) {
    Server.link(server)
    ProcessSettings.ignoreBrokenPipe()
    DispatchLog.silence()
    let words = Array(ProgramArguments.all.dropFirst())
    if words.first == Shell.requestWord {
      for line in Shell.reply(to: Array(words.dropFirst())) { Terminal.line(line) }
      ExitStatus.done.endProcess()
    }
    let invocation = Invocation(words)
    switch invocation.target {
    case .overview: Terminal.line(invocation.wantsFullHelp ? Overview.full : Overview.short)
    case .parent(let parent): Terminal.line(Overview.page(of: parent))
    case .command(let command, let rest): launch(command, rest, wantsFullHelp: invocation.wantsFullHelp)
    case .unknown(let word, let parent): finish(usage: Hints.refusal(ofCommand: word, under: parent), command: parent?.name)
    }
    ExitStatus.done.endProcess()
  }

  private static func launch(_ command: Command, _ rest: [String], wantsFullHelp: Bool) -> Never {
    let name = command.name
    do {
      // Install before any other thread exists, so that all threads block these signals and leave them to the descriptor.
      if name == Command.start.name { try Signals.install(adding: [Server.code.restartSignal]) }
      if [Command.run, .demo].contains(where: { $0.name == name }) { try Signals.install() }
      if name == Command.exec.name { try Signals.install(adding: ForegroundCommand.forwardedSignals) }
      if name == Command.attach.name, rest.contains(where: { $0.hasPrefix("--pid") || $0.hasPrefix("--foreground") }) {
        try Signals.install()
      }
    } catch { finish(usage: "\(error)", command: name) }
    Task { @concurrent in await run(command, rest, wantsFullHelp: wantsFullHelp) }
    // An asynchronous `main` would wait with all signals unblocked (dispatch_main on Linux), and be killed by them.
    while true { Glibc.pause() }
  }

  private static func run(_ command: Command, _ words: [String], wantsFullHelp: Bool) async -> Never {
    var name = command.path
    do {
      let arguments = try Arguments(words, for: command)
      if let subcommand = arguments.subcommand { name += " \(subcommand.name)" }
      try arguments.refuseOptionsOfOtherSubcommands(of: command)
      if arguments.flag("help") {
        Terminal.line(Help.command(command, arguments.subcommand, isFull: wantsFullHelp))
        ExitStatus.done.endProcess()
      }
      try await command.run(arguments).endProcess()
    } catch let error as UsageError {
      finish(usage: error.message, command: name)
    } catch {
      Terminal.error("\(error)")
      for line in findingLines((error as? AdminFailure)?.findings ?? []) { Terminal.errorLine(line) }
      if let advice = (error as? CommandFailure)?.advice?() { Terminal.errorLine(advice) }
    }
    ExitStatus.failed.endProcess()
  }

  private static func finish(usage message: String, command: String?) -> Never {
    Terminal.errorLine(Journal.marked(Terminal.styled("usage error: ", .red) + message, as: .error))
    Terminal.errorLine("see: mesh-node \(command.map { $0 + " " } ?? "")--help")
    ExitStatus.usage.endProcess()
  }
}
