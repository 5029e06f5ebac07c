/// The pages of the help that list commands.
enum Overview {
  private static let everyday: [Command] = [
    .demo, .bootstrap, .token, .join, .members, .roles, .run, .attach, .apply, .get, .expose, .top, .explain, .check,
    .dashboard,
  ]

  /// The short overview, which fits on one screen.
  static var short: String {
    var page = introduction
    let column = everyday.map(\.name.count).max() ?? 0
    page.add("Everyday commands", rows: everyday.map { ($0.name, $0.summary) })
    page.add("Groups of commands", rows: CommandTree.parents.map { ($0.name, $0.summary) }, column: column)
    let others = CommandTree.topLevel.filter { !everyday.map(\.name).contains($0.name) }
    let rows = Command.Group.allCases.map { group in
      (group.rawValue, others.filter { $0.group == group }.map(\.name).joined(separator: ", "))
    }
    page.add("Further commands", rows: rows.filter { !$0.1.isEmpty })
    page.add(
      paragraphs: """
        mesh-node --help --all lists all commands and the exit codes. Each command and each group has its own --help.

        Try it: mesh-node demo
        """)
    return page.text
  }

  static var full: String {
    var page = introduction
    let column = CommandTree.commands.map(\.path.count).max() ?? 0
    for group in Command.Group.allCases {
      page.add(
        group.rawValue, rows: CommandTree.commands.filter { $0.group == group }.map { ($0.path, $0.summary) }, column: column)
    }
    page.add("Options of every command", rows: commonOptions.map { ($0.synopsis, $0.help) })
    page.add(
      "Exit codes",
      rows: ExitStatus.allCases.map { ("\($0.rawValue)", $0.meaning) }
        + [("126", "exec: its command cannot be executed"), ("127", "exec: its command was not found")])
    page.add(paragraphs: "Once exec has started its command, it exits with that command's code.")
    return page.text
  }

  static func page(of parent: ParentCommand) -> String {
    var page = HelpPage()
    page.add(usages: ["mesh-node \(parent.name) SUBCOMMAND [OPTIONS]"])
    page.add(summary: parent.summary)
    page.add(subcommands: CommandTree.children(of: parent.name).map { ($0.lastWord, $0.summary) }, of: parent.name)
    return page.text
  }

  private static var introduction: HelpPage {
    var page = HelpPage()
    page.add(usages: ["mesh-node COMMAND [OPTIONS]"])
    page.add(
      paragraphs: """
        mesh-node is an Istio-compatible service mesh with no separate control plane. One process on each host carries the
        traffic of that host's applications. Together, these nodes agree on configuration, certificates and roles.
        """)
    return page
  }
}
