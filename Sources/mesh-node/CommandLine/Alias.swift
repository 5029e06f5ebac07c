/// Another name for a command.
struct Alias: Sendable {
  let name: String
  let command: Command

  private init(_ name: String, for command: Command) {
    self.name = name
    self.command = command
  }

  static let all: [Alias] = [Alias("nodes", for: .members), Alias("proxy-config", for: .config), Alias("pc", for: .config)]

  /// Commands that print a list. They accept `list` after their name, since `token list` and `gateway list` make it a habit.
  static let listing: [Command] = [.members, .sites, .roles, .services, .workloads, .certificates, .history]
}

extension [Command] {
  /// By its name or an alias.
  func named(_ word: String) -> Command? { first { $0.name == word } ?? Alias.all.first { $0.name == word }?.command }
}
