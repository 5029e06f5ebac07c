/// The text of `mesh-node --help` and `mesh-node COMMAND --help`.
struct Help {
  private static let everyday: [Command] = [.demo, .start, .members, .run, .apply, .top, .explain, .dashboard]

  private var page: HelpPage = .init()

  static func overview(_ commands: [Command]) -> String {
    var page = HelpPage()
    page.add(
      paragraphs: """
        mesh-node is an Istio-compatible service mesh with no separate control plane. One process on each host carries the
        traffic of that host's applications. Together, these nodes agree on configuration, certificates and roles.

        usage: mesh-node COMMAND [OPTIONS]
        """)
    let column = commands.map(\.name.count).max() ?? 0
    let groups = Command.Group.allCases.map { group in (group.rawValue, commands.filter { $0.group == group }) }
    for (heading, members) in [("Everyday commands", everyday)] + groups {
      page.add(heading, rows: members.map { ($0.name, $0.summary) }, column: column)
    }
    page.add(
      "Exit codes",
      rows: ExitStatus.allCases.map { ("\($0.rawValue)", $0.meaning) }
        + [("126", "exec: its command cannot be executed"), ("127", "exec: its command was not found")])
    page.add(
      paragraphs: """
        Otherwise, exec exits with the code of its command.

        Every command takes --config FILE, --node NAME and --help. Every command that has a result prints it as JSON with -o json.

        Try it: mesh-node demo
        """)
    return page.text
  }

  static func command(_ command: Command, _ subcommand: Subcommand? = nil) -> String {
    var help = Help()
    if let subcommand { help.describe(subcommand, of: command) } else { help.describe(command) }
    return help.page.text
  }

  private mutating func describe(_ command: Command) {
    let forms = command.operands.split(separator: " | ").map(String.init)
    let usages = (forms.isEmpty ? [""] : forms).map { [command.name, "[OPTIONS]", command.mainOptions, $0, command.program] }
    introduce(
      usages, command.summary, command.discussion, aliases: Alias.all.filter { $0.command.name == command.name }.map(\.name))
    page.add("subcommands", rows: command.subcommands.map { ($0.name, $0.summary) })
    if !command.subcommands.isEmpty {
      page.add(paragraphs: "Each has its own help: mesh-node \(command.name) SUBCOMMAND --help")
    }
    page.add(examples: command.examples + command.subcommands.compactMap(\.examples.first))
    list(command.options, command.scope, formats: command.formats)
  }

  private mutating func describe(_ subcommand: Subcommand, of command: Command) {
    introduce(
      [[command.name, subcommand.name, "[OPTIONS]", subcommand.operands]], subcommand.summary, subcommand.discussion,
      aliases: subcommand.aliases.map { "\(command.name) \($0)" })
    page.add(examples: subcommand.examples)
    list(command.options.filter { subcommand.options.contains($0.name) }, subcommand.scope, formats: command.formats)
  }

  private mutating func introduce(_ usages: [[String]], _ summary: String, _ discussion: String, aliases: [String]) {
    page.add(usages: usages.map { (["mesh-node"] + $0).filter { !$0.isEmpty }.joined(separator: " ") })
    page.add(paragraphs: summary.prefix(1).uppercased() + summary.dropFirst() + ".")
    page.add(paragraphs: discussion)
    if !aliases.isEmpty { page.add(paragraphs: "aliases: " + aliases.joined(separator: ", ")) }
  }

  private mutating func list(_ own: [CommandOption], _ scope: Scope, formats: [String]) {
    let options = own + commonOptions.filter { $0.name != "output" || !formats.isEmpty }
    var seen: Set<String> = []
    for section in options.map(\.section) where seen.insert(section).inserted {
      let rows = options.filter { $0.section == section }.map { option in
        let short = option.short.map { "-\($0), " } ?? "    "
        let help =
          switch option.name {
          case "output": "\(alternatives(formats)) (default: table)"
          case "node" where scope == .cluster:
            "the node to ask (default: $MESH_NODE, or this host's node; if that is down, another node on this host)"
          default: option.help
          }
        return ("\(short)--\(option.name)\(option.placeholder.map { " " + $0 } ?? "")", help)
      }
      page.add(section, rows: rows)
    }
  }
}

/// `a, b or c`
func alternatives(_ words: [String]) -> String {
  guard let last = words.last, words.count > 1 else { return words.joined() }
  return words.dropLast().joined(separator: ", ") + " or " + last
}
