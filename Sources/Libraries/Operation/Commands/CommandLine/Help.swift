/// The text of `mesh-node COMMAND --help`.
struct Help {
  private var page = HelpPage()

  static func command(_ command: Command, _ subcommand: Subcommand?, isFull: Bool) -> String {
    var help = Help()
    if let subcommand { help.describe(subcommand, of: command) } else { help.describe(command, isFull: isFull) }
    return help.page.text
  }

  private mutating func describe(_ command: Command, isFull: Bool) {
    let forms = command.operands.split(separator: " | ").map(String.init)
    let usages = (forms.isEmpty ? [""] : forms).map { [command.path, "[OPTIONS]", command.mainOptions, $0, command.program] }
    let aliases = Alias.ofCommands.filter { $0.command.name == command.name && $0.implied.isEmpty }.map(\.spelling)
    introduce(usages, command.summary, command.discussion, aliases: isFull ? aliases : [])
    let children = CommandTree.children(of: command.path).map { ($0.lastWord, $0.summary) }
    page.add(subcommands: children + command.subcommands.map { ($0.name, $0.summary) }, of: command.path)
    page.add(examples: command.examples + command.subcommands.compactMap(\.examples.first))
    let everyday = command.everydayOptions.compactMap { name in command.options.first { $0.name == name } }
    if isFull || everyday.isEmpty { return list(command.options, command.scope, formats: command.formats) }
    list(CommandOption.section("everyday options", everyday), command.scope, formats: command.formats)
    page.add(
      paragraphs: "For \(command.options.count - everyday.count) further options: mesh-node \(command.path) --help --all")
  }

  private mutating func describe(_ subcommand: Subcommand, of command: Command) {
    introduce(
      [[command.path, subcommand.name, "[OPTIONS]", subcommand.operands]], subcommand.summary, subcommand.discussion,
      aliases: subcommand.aliases.map { "\(command.path) \($0)" })
    page.add(examples: subcommand.examples)
    list(command.options.filter { subcommand.options.contains($0.name) }, subcommand.scope, formats: command.formats)
  }

  private mutating func introduce(_ usages: [[String]], _ summary: String, _ discussion: String, aliases: [String]) {
    page.add(usages: usages.map { (["mesh-node"] + $0).filter { !$0.isEmpty }.joined(separator: " ") })
    page.add(summary: summary)
    page.add(paragraphs: discussion)
    if !aliases.isEmpty { page.add(paragraphs: "aliases: " + aliases.joined(separator: ", ")) }
  }

  private mutating func list(_ own: [CommandOption], _ scope: Scope, formats: [String]) {
    let options = own + commonOptions.filter { $0.name != "output" || !formats.isEmpty }
    var seen: Set<String> = []
    for section in options.map(\.section) where seen.insert(section).inserted {
      let rows = options.filter { $0.section == section }.map { option in
        let help =
          switch option.name {
          case "output": "\(alternatives(formats)) (default: \(OptionDefault.output.rawValue))"
          case "node" where scope == .cluster:
            "the node to ask (default: $MESH_NODE, or this host's node; if that is down, another node on this host)"
          default: option.help
          }
        return (option.synopsis, help)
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
