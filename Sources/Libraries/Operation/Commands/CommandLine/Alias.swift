/// Maps a command familiar from kubectl or istioctl to the equivalent command here.
struct Alias: Sendable {
  let spelling: String
  let command: Command
  /// The arguments that the alias inserts before the user's own.
  let implied: [String]

  private init(_ spelling: String, for command: Command, adding implied: [String] = []) {
    self.spelling = spelling
    self.command = command
    self.implied = implied
  }

  static let all: [Alias] = ofCommands + ofKinds.joined()

  static let ofCommands: [Alias] = [
    Alias("nodes", for: .members), Alias("node list", for: .members), Alias("pods", for: .workloads),
    Alias("proxy-config", for: .config), Alias("pc", for: .config),
    Alias("create", for: .apply), Alias("create secret", for: .secret, adding: ["create"]),
    Alias("validate", for: .analyze), Alias("lint", for: .analyze),
    Alias("precheck", for: .check, adding: ["--pre"]), Alias("events", for: .history), Alias("bug-report", for: .diagnose),
  ]

  private static let ofKinds: [[Alias]] = [
    getting("pods pod po workloads workload deployments deployment deploy replicasets replicaset rs", by: .workloads),
    getting("statefulsets statefulset sts daemonsets daemonset ds jobs job", by: .workloads),
    getting("nodes node no members", by: .members),
    getting("events event ev", by: .history),
    getting("roles role leases lease", by: .roles),
    getting("actors actor", by: .actors),
    getting("csr", by: .certificates),
  ]

  private static func getting(_ kinds: String, by command: Command) -> [Alias] {
    kinds.split(separator: " ").map { Alias("get \($0)", for: command) }
  }

  /// The command that lists a kind which is not a configuration object.
  static func command(listing kind: String) -> Command? { CommandTree.command(spelled: "get \(kind.lowercased())")?.command }

  /// Commands that print a list. They accept `list` after their name, since `token list` and `gateway list` make it a habit.
  static let listing: [Command] = [.members, .roles, .actors, .services, .workloads, .history]
}
