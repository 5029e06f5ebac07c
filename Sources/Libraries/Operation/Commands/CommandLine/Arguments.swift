import Primitives

/// The parsed command line of one command.
public struct Arguments: Sendable {
  let command: String
  private(set) var subcommand: Subcommand?
  private(set) var scope: Scope
  let fallback = NodeFallback()
  let fileChoice: ClusterFileChoice
  private let formats: [String]
  private var flags: Set<String> = []
  var values: [String: [String]] = [:]
  public private(set) var operands: [String] = []
  /// Everything after `--`; nil when there was none.
  private(set) var trailing: [String]?

  public func flag(_ name: String) -> Bool { flags.contains(name) }
  public func value(_ name: String) -> String? { values[name]?.last }
  func allValues(_ name: String) -> [String] { values[name] ?? [] }

  /// Parses `words` against the command's options; `--name=value`, `--name value`, `-s value` and `-svalue` are alike.
  init(_ words: [String], for command: Command) throws(UsageError) {
    self.command = command.path
    scope = command.scope
    fileChoice = ClusterFileChoice(for: command)
    formats = command.formats
    try read(words, for: command)
    if operands == ["list"], Alias.listing.contains(where: { $0.name == command.name }) { operands = [] }
    if let named = command.subcommand(in: operands) {
      subcommand = named
      scope = named.scope
      operands[0] = named.words[0]
    }
    guard !flag("help") else { return }
    if let word = operands.first, !command.takesOperands { throw Self.surplus(word, command) }
    // Validate the output format now, before the command changes anything.
    if let text = value("output"), !formats.isEmpty, !formats.contains(text) { _ = try format }
  }

  /// Sorts the words into flags, values, operands and what follows `--`.
  private mutating func read(_ givenWords: [String], for command: Command) throws(UsageError) {
    let options = command.options + commonOptions
    var words = givenWords
    var index = 0
    while index < words.count {
      let word = words[index]
      index += 1
      if word == "--" {
        if command.startsProgram { trailing = Array(words[index...]) } else { operands += words[index...] }
        break
      }
      guard word.hasPrefix("-"), word != "-" else {
        operands.append(word)
        continue
      }
      let (option, attached) = try Self.find(word, in: options, command: command.path)
      guard option.placeholder != nil else {
        let furtherFlags: String? = try setFlag(
          option.name, attached: attached, isShort: !word.hasPrefix("--"))
        // `-Aw` is `-A -w`.
        if let furtherFlags { words.insert("-\(furtherFlags)", at: index) }
        continue
      }
      if let attached {
        values[option.name, default: []].append(attached)
      } else if index < words.count {
        values[option.name, default: []].append(words[index])
        index += 1
      } else {
        throw UsageError("--\(option.name) needs a value: --\(option.name) \(option.placeholder ?? "VALUE")")
      }
    }
  }

  /// Sets or clears a flag. It accepts kubectl's forms with a value, such as `--dry-run=server` and `--wait=false`.
  ///
  /// - Returns: the letters that follow a short flag, which are further options.
  private mutating func setFlag(_ name: String, attached: String?, isShort: Bool) throws(UsageError) -> String? {
    switch attached {
    case nil, "true": flags.insert(name)
    case "server" where name == "dry-run", "client" where name == "dry-run": flags.insert(name)
    case "false": flags.remove(name)
    case "none" where name == "dry-run": flags.remove(name)
    case let rest? where isShort:
      flags.insert(name)
      return rest
    default: throw UsageError("--\(name) takes no value")
    }
    return nil
  }

  func refuseOptionsOfOtherSubcommands(of command: Command) throws(UsageError) {
    guard let chosen = subcommand ?? command.subcommands.first(where: { $0.isDefault && operands.isEmpty }) else { return }
    for name in command.options.map(\.name) where !chosen.options.contains(name) && (flag(name) || value(name) != nil) {
      throw UsageError("'\(command.path) \(chosen.name)' has no option --\(name)")
    }
  }

  var namespace: String { value("namespace") ?? OptionDefault.namespace }

  /// The namespace to which `-n` limits a list; nil: all of them.
  var namespaceFilter: String? { flag("all-namespaces") ? nil : value("namespace") }

  /// Reads `NAMESPACE/NAME`, or a name in the namespace of `-n`.
  func qualified(_ text: String) throws(UsageError) -> (namespace: String, name: String) {
    let parts = text.split(separator: "/").map(String.init)
    guard parts.count == 2 else { return (namespace, text) }
    if let other = value("namespace"), other != parts[0] {
      throw UsageError("'\(text)' is not in the namespace \(other) of -n")
    }
    return (parts[0], parts[1])
  }

  /// An extra argument is an error, since the user expects it to have some effect.
  private static func surplus(_ word: String, _ command: Command) -> UsageError {
    if command.startsProgram { return UsageError("put the application's command after --: -- \(word)") }
    if command.options.contains(where: { $0.name == "filename" }) {
      return UsageError(
        "'\(command.path)' takes no argument '\(word)'; specify files with -f: mesh-node \(command.path) -f \(word)")
    }
    let namespace = command.options.contains { $0.name == "namespace" } ? ", a namespace with -n" : ""
    return UsageError("'\(command.path)' takes no argument '\(word)'; specify a node with --node\(namespace)")
  }

  /// The option that a word names, and the value in the same word, as in `--name=value` or `-svalue`.
  private static func find(
    _ word: String, in options: [CommandOption], command: String
  ) throws(UsageError) -> (CommandOption, attached: String?) {
    if word.hasPrefix("--") {
      let parts = word.dropFirst(2).split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
      let name = parts.first.map(String.init) ?? ""
      if let option = options.first(where: { $0.isSpelled("--\(name)") }) {
        return (option, parts.count > 1 ? String(parts[1]) : nil)
      }
      let near = Spelling.nearest(to: name, among: options.map(\.name)).map { "did you mean --\($0)?" }
      let advice = (Hints.answer(toOption: name) ?? near).map { "; \($0)" } ?? ""
      throw UsageError("'\(command)' has no option --\(name)\(advice)")
    }
    let letter = word.dropFirst().first
    guard let option = options.first(where: { $0.short != nil && $0.short == letter }) else {
      let advice = letter.flatMap { Hints.answer(toOption: String($0)) }.map { "; \($0)" } ?? ""
      throw UsageError("'\(command)' has no option \(word)\(advice)")
    }
    // `-o=yaml` is `-o yaml`, as in kubectl.
    let rest = word.dropFirst(2)
    let value = option.placeholder != nil && rest.hasPrefix("=") ? rest.dropFirst() : rest
    return (option, rest.isEmpty ? nil : String(value))
  }

  /// A decimal option within bounds.
  public func number(_ name: String, in range: ClosedRange<UInt64>) throws(UsageError) -> UInt64? {
    guard let text = value(name) else { return nil }
    guard let number = parseDecimal(text.utf8), range.contains(number) else {
      throw UsageError("--\(name) is a number from \(range.lowerBound) to \(range.upperBound), not '\(text)'")
    }
    return number
  }

  func port(_ name: String) throws(UsageError) -> UInt16? { try number(name, in: 1...65_535).map { UInt16($0) } }

  /// A time such as `500ms`, `1.5h`, `1h30m` or `7d`.
  public func duration(_ name: String) throws(UsageError) -> Duration? {
    guard let text = value(name) else { return nil }
    let units: [Substring: Double] = ["ms": 1, "s": 1000, "m": 60_000, "h": 3_600_000, "d": 86_400_000]
    guard let milliseconds = DurationForm.value(of: text, units: units) else {
      throw UsageError("--\(name) is a time such as 500ms, 30s, 2m, 1h or 7d, not '\(text)'")
    }
    guard milliseconds <= Double(CommandLineLimits.hoursMax) * 3_600_000 else {
      throw UsageError("--\(name) is at most \(CommandLineLimits.hoursMax)h, not '\(text)'")
    }
    return .milliseconds(Int64(milliseconds.rounded()))
  }

  /// As in kubectl, `wide` is the table where a command has no further columns.
  public var format: OutputFormat {
    get throws(UsageError) {
      guard let text = value("output") else { return OptionDefault.output }
      guard text != "wide" else { return .table }
      guard let format = OutputFormat(rawValue: text) else {
        throw UsageError("-o is \(alternatives(formats.isEmpty ? OutputFormat.names : formats)), not '\(text)'")
      }
      return format
    }
  }
}
