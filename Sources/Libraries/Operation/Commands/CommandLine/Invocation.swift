/// Finds the command in a command line. Options may stand before and between its words, as in `mesh-node -n shop get pods`.
struct Invocation {
  enum Target {
    case overview
    /// A command group, for which the list of its commands is shown.
    case parent(ParentCommand)
    case command(Command, words: [String])
    case unknown(String, parent: ParentCommand?)
  }

  private static let helpWords: [String] = ["--help", "-h"]
  /// Reads stored data: releases up to 0.6.0 wrote command lines that begin so into kubeconfigs, into the hooks of container
  /// engines, and into the units of `cert keep --install`.
  private static let storedLines: [(start: [String], path: [String])] = [
    (["kubeconfig", "--credential"], ["cluster", "kubeconfig"]),
    (["container-runtime", "hold"], ["workload", "container-runtime"]),
    (["keep-certificate"], ["cert", "keep"]),
  ]

  let target: Target
  /// `--help --all`
  let wantsFullHelp: Bool

  init(_ typed: [String]) {
    var words = typed
    if let stored = Self.storedLines.first(where: { typed.starts(with: $0.start) }) { words = stored.path + typed.dropFirst() }
    var leading = Self.takeOptions(&words, of: CommandTree.commands)
    if words.first == "--version" { words[0] = Command.version.name }
    if words.first == "help" {
      let subject = words.dropFirst().prefix { !$0.hasPrefix("-") && $0 != "help" }
      words = Array(subject) + ["--help"] + words.filter { $0 == "--all" }
    }
    let own = (leading + words).prefix { $0 != "--" }
    wantsFullHelp = own.contains("--all") && own.contains(where: Self.helpWords.contains)
    if wantsFullHelp {
      leading.removeAll { $0 == "--all" }
      words.removeAll { $0 == "--all" }
    }
    target = Self.target(of: words, after: leading)
  }

  private static func target(of words: [String], after leading: [String]) -> Target {
    if words.isEmpty, let option = leading.first { return .unknown(option, parent: nil) }
    guard let first = words.first, !helpWords.contains(first) else { return .overview }
    let single = CommandTree.command(spelled: first)
    var rest = Array(words.dropFirst())
    let between = takeOptions(&rest, of: CommandTree.children(of: first) + [single?.command].compactMap(\.self))
    if let second = rest.first, let (command, implied) = CommandTree.command(spelled: "\(first) \(second)") {
      return .command(command, words: implied + leading + between + Array(rest.dropFirst()))
    }
    if let (command, implied) = single { return .command(command, words: implied + leading + between + rest) }
    guard let parent = CommandTree.parents.first(where: { $0.name == first }) else { return .unknown(first, parent: nil) }
    guard let second = rest.first, !helpWords.contains(second) else { return .parent(parent) }
    return .unknown(second, parent: parent)
  }

  private static func takeOptions(_ words: inout [String], of commands: [Command]) -> [String] {
    var taken = [String]()
    while let word = words.first, word.hasPrefix("-"), !(helpWords + ["--version", "--"]).contains(word) {
      taken.append(words.removeFirst())
      let takesValue = (commonOptions + commands.flatMap(\.options)).contains { $0.placeholder != nil && $0.isSpelled(word) }
      if takesValue, !words.isEmpty { taken.append(words.removeFirst()) }
    }
    return taken
  }
}
