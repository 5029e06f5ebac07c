extension Command {
  static let cleanFirewall = Command(
    "clean-firewall", .operate, scope: .node, operands: "[FILE...]", summary: "remove the mesh's tables from a saved firewall",
    discussion: """
      A ruleset that nft list ruleset has saved contains the mesh's tables, and nft cannot load those at boot. This command
      removes them from /etc/nftables.conf and the files that it includes, or from the files that you name. Nothing else in the
      files changes, and neither do the rules in force.

      The package runs it before each start of nftables.service, and detach runs it, too.
      """,
    examples: ["sudo mesh-node node clean-firewall"], options: []
  ) { arguments in
    let changes = try SavedFirewall.removeMeshTables(from: arguments.operands)
    let lines = changes.isEmpty ? ["no saved firewall has tables of the mesh"] : changes
    return try report(lines, arguments)
  }
}
