/// A command that only groups other commands.
struct ParentCommand: Sendable {
  let name: String
  let summary: String
}

/// All commands and their hierarchy.
enum CommandTree {
  static let parents: [ParentCommand] = [
    ParentCommand(name: "node", summary: "drain, reload or remove a node"),
    ParentCommand(name: "cluster", summary: "back up, restore or diagnose the cluster"),
    ParentCommand(name: "cert", summary: "list certificates, keep one in files, or change the CA"),
    ParentCommand(name: "workload", summary: "list and withdraw workloads, and prepare a host for them"),
  ]

  /// In the order of the help.
  static let commands: [Command] = topLevel + nested.joined()

  static let topLevel: [Command] = [
    .demo, .bootstrap, .join, .start, .stop, .check,
    .run, .exec, .adopt, .attach, .detach,
    .dashboard, .members, .roles, .actors, .status, .services, .top, .tap, .explain, .describe, .config,
    .apply, .get, .edit, .delete, .analyze, .history, .rollback, .trial,
    .rollout, .gateway, .expose, .site, .policy, .secret, .token, .version, .completion,
  ]

  private static let nested: [[Command]] = [
    place([.drain, .undrain, .maintenance, .reload, .leave, .forget, .grant, .cleanFirewall, .closePorts], under: "node"),
    place([.initialize, .kubeconfig, .export, .diagnose, .backup, .restore, .recoverQuorum], under: "cluster"),
    place([.rotateJoinSecret, .rotateGossipKey, .revokePermission], under: "cluster"),
    [.certificates.under("cert", as: "list"), .authority.under("cert"), .keepCertificate.under("cert", as: "keep")],
    [.workloads.under("workload", as: "list")],
    place([.withdraw, .grantUser, .floatingAddress, .containerRuntime], under: "workload"),
    [.sites.under("site", as: "list"), .allow.under("policy"), .edges.under("top")],
  ]

  private static func place(_ commands: [Command], under parent: String) -> [Command] { commands.map { $0.under(parent) } }

  static func children(of path: String) -> [Command] { commands.filter { $0.path.hasPrefix("\(path) ") } }

  /// Finds a command by path or alias, and returns it with the arguments that the alias implies.
  static func command(spelled spelling: String) -> (command: Command, implied: [String])? {
    if let command = commands.first(where: { $0.path == spelling }) { return (command, []) }
    guard let alias = Alias.all.first(where: { $0.spelling == spelling }) else { return nil }
    return command(named: alias.command.name).map { ($0, alias.implied) }
  }

  static func command(named name: String) -> Command? { commands.first { $0.name == name } }
}

extension Command {
  var lastWord: String { String(path.split(separator: " ").last ?? "") }
}
