import CLinux

/// One option of a command: `--name VALUE`, or a flag when `placeholder` is nil.
struct CommandOption: Sendable {
  let name: String
  let short: Character?
  let placeholder: String?
  let help: String
  /// The values offered by shell completion.
  var values = Candidates()
  /// The heading under which the help lists it.
  var section: String = "options"
  /// The name that the option has in users' files. It is read, but never shown.
  var storedName: String?

  static func flag(_ name: String, short: Character? = nil, _ help: String) -> CommandOption {
    CommandOption(name: name, short: short, placeholder: nil, help: help)
  }
  static func value(_ name: String, short: Character? = nil, _ placeholder: String, _ help: String, values: Candidates? = nil)
    -> CommandOption
  {
    CommandOption(
      name: name, short: short, placeholder: placeholder, help: help, values: values ?? Candidates(placeholder: placeholder))
  }

  /// As the help lists it: `-o, --output FORMAT`.
  var synopsis: String { "\(short.map { "-\($0), " } ?? "    ")--\(name)\(placeholder.map { " " + $0 } ?? "")" }

  /// Whether `word` is this option without a value attached.
  func isSpelled(_ word: String) -> Bool {
    word == "--\(name)" || word == short.map { "-\($0)" } || word == storedName.map { "--\($0)" }
  }

  func stored(as name: String) -> CommandOption {
    var option = self
    option.storedName = name
    return option
  }

  static func section(_ heading: String, _ options: [CommandOption]) -> [CommandOption] {
    options.map { option in
      var option = option
      option.section = heading
      return option
    }
  }
}

/// Whether a command acts on the cluster or on one node. It decides the fallback if the default node is down.
enum Scope: Sendable {
  /// It shows or changes the cluster, so another node of this host can answer.
  case cluster
  /// It acts on one node, or needs none. It never goes to another node.
  case node
  /// The command prepares or starts a node, so an already running node does not indicate which cluster file is meant.
  case stoppedNode
}

/// A command: everything that `--help`, completion, parsing and dispatch need.
struct Command: Sendable {
  /// The single word that identifies the command. A user who types it for a command of a group gets a hint to the path.
  let name: String
  /// The words that invoke it, such as `node drain`.
  private(set) var path: String
  let group: Group
  /// The scope that applies when no subcommand is given.
  let scope: Scope
  let traits: Set<Trait>
  /// The operands for the usage line and for `Completer`; empty if there are none. The command validates their number.
  let operands: String
  /// The required options, which the usage line shows.
  let mainOptions: String
  /// The command line of another program, which follows `--`, for the usage line; empty: it starts none.
  let program: String
  let summary: String
  /// The help text, as paragraphs separated by blank lines. They are rewrapped, except for indented lines.
  let discussion: String
  let examples: [String]
  let subcommands: [Subcommand]
  let options: [CommandOption]
  /// The names of the options that its help shows without `--all`; empty: all of them.
  let everydayOptions: [String]
  /// The values of `-o`; empty: the command has no result to print.
  let formats: [String]
  let run: @Sendable (Arguments) async throws -> ExitStatus
  var takesOperands: Bool { !operands.isEmpty || !subcommands.isEmpty }
  var startsProgram: Bool { !program.isEmpty }
  var fitsEitherCluster: Bool { group == .inspect || traits.contains(.fitsEitherCluster) }

  enum Trait: Sendable {
    /// The command overwrites and stops nothing, so it may use the installed node while this folder's cluster is down.
    case fitsEitherCluster
  }

  enum Group: String, CaseIterable, Sendable {
    case run = "Start and stop nodes"
    case workloads = "Run applications"
    case inspect = "Inspect the mesh"
    case configure = "Change the configuration"
    case traffic = "Manage traffic"
    case security = "Security"
    case operate = "Maintain the cluster"
    case other = "Other commands"
  }

  init(
    _ name: String, _ group: Group, scope: Scope, traits: Set<Trait> = [], mainOptions: String = "", operands: String = "",
    program: String = "",
    summary: String, discussion: String = "", examples: [String] = [], subcommands: [Subcommand] = [],
    options: [CommandOption] = [], everydayOptions: [String] = [], formats: [String] = OutputFormat.names,
    run: @escaping @Sendable (Arguments) async throws -> ExitStatus
  ) {
    self.name = name
    path = name
    self.group = group
    self.scope = scope
    self.traits = traits
    self.mainOptions = mainOptions
    self.operands = operands
    self.program = program
    self.summary = summary
    self.discussion = discussion
    self.examples = examples
    self.subcommands = subcommands
    self.options = options
    self.everydayOptions = everydayOptions
    self.formats = formats
    self.run = run
  }

  func under(_ parent: String, as word: String? = nil) -> Command {
    var command = self
    command.path = "\(parent) \(word ?? name)"
    return command
  }

  /// The subcommand with which these operands begin.
  func subcommand(in operands: [String]) -> Subcommand? {
    subcommands.first { operands.starts(with: $0.words) || operands.first.map($0.aliases.contains) == true }
  }
}

/// One form of a command, such as `token create`. The command's `run` carries it out.
struct Subcommand: Sendable {
  let name: String
  let scope: Scope
  var operands: String = ""
  /// Alternative names for a single-word subcommand.
  var aliases: [String] = []
  /// The command does this when it gets no operand.
  var isDefault: Bool = false
  let summary: String
  var discussion: String = ""
  let examples: [String]
  /// The names of the parent command's options that apply to this subcommand.
  var options: [String] = []
  var words: [String] { name.split(separator: " ").map(String.init) }
}

/// Options that every command takes.
let commonOptions: [CommandOption] = CommandOption.section(
  "common options",
  [
    .value("config", "FILE", "the cluster file (default: $MESH_CONFIG, cluster.json, /etc/mesh/cluster.json)"),
    .value("node", "NAME", "the node (default: $MESH_NODE, or this host's node)", values: Candidates(names: [.nodesOfFile])),
    .value(
      "output", short: "o", "FORMAT", "table, json or yaml (default: \(OptionDefault.output.rawValue))",
      values: .oneOf(OutputFormat.names)),
    .flag("help", short: "h", "show this help"),
  ])

public enum ExitStatus: Int32, Sendable, CaseIterable {
  case done = 0
  case failed = 1
  case usage = 2
  case departed = 3
  case noVerdict = 4
  case needsOperator = 78
  /// The exit code when analysis finds problems, as in `istioctl analyze`.
  case found = 79

  var meaning: String {
    switch self {
    case .done: "success"
    case .failed: "the command failed"
    case .usage: "the command line is wrong"
    case .departed: "start: the node has left the cluster"
    case .noVerdict: "rollout with --wait: the wait has ended without a verdict"
    case .needsOperator: "start under systemd: the node has failed, and trying again cannot help"
    case .found: "analyze and policy check: a problem was found"
    }
  }

  func endProcess() -> Never {
    guard let failure = Terminal.outputFailure else { cl_end_process(rawValue) }
    let outcome = self == .done ? "; the command has run, but its output is incomplete" : ""
    Terminal.errorLine(Terminal.styled("error: ", .red) + failure + outcome)
    cl_end_process(self == .done ? Self.failed.rawValue : rawValue)
  }
}

/// The command line was wrong: printed with a pointer to `--help`, exit 2.
public struct UsageError: Error {
  public let message: String
  public init(_ message: String) { self.message = message }
}

/// The command could not do its work: printed as is, exit 1.
public struct CommandFailure: Error, CustomStringConvertible {
  let message: String
  /// The underlying `errno`, for callers that need to distinguish causes.
  let code: Int32?
  /// An extra line of advice. It is costly to compute, so it is lazy, and callers that only retry skip it.
  var advice: (@Sendable () -> String?)?
  public var description: String { message }

  public init(_ message: String, code: Int32? = nil) {
    self.message = message
    self.code = code
  }
}
