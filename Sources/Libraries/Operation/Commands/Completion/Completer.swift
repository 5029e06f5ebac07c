import MeshObjects
import Primitives

/// The values that a shell can offer for one word.
struct Candidates: Sendable {
  struct Word: Sendable {
    let text: String
    var help = ""
  }

  var words: [Word] = []
  /// The shell adds the names of files itself.
  var includesFiles = false
  /// Additional candidates that are looked up in the cluster file or on a running node.
  var names: [LiveNames] = []

  static let files = Candidates(includesFiles: true)

  static func oneOf(_ texts: [String]) -> Candidates { Candidates(words: texts.map { Word(text: $0) }) }
}

extension Candidates {
  /// The completions for an upper-case placeholder in the help.
  init(placeholder: String) {
    switch placeholder {
    case "FILE", "FOLDER": self = .files
    case "KIND", "KIND,KIND": self = .oneOf(ObjectKind.allCases.map(Self.name))
    default: self.init(names: LiveNames(placeholder: placeholder).map { [$0] } ?? [])
    }
  }

  /// The plural, as kubectl completes it; with the API group where two kinds share it.
  private static func name(of kind: ObjectKind) -> String {
    let plural = ObjectKind.plural(of: kind.documentKind.lowercased())
    return ObjectKind(named: plural) == kind ? plural : "\(plural).\(kind.group)"
  }
}

/// Completes a command line from the declarations of the commands, and with the names that a running node knows.
enum Completer {
  /// - Parameters:
  ///   - current: the part of the word before the cursor.
  ///   - earlier: the words between the program's name and that one.
  static func candidates(for current: String, after earlier: [String]) -> Candidates {
    let line = TypedLine(earlier)
    var prefix = ""
    var candidates = Candidates()
    if line.optionAwaitingValue == nil, !line.isPastOptions, current.hasPrefix("-"), let equals = current.firstIndex(of: "=") {
      // `--option=VALUE`
      prefix = String(current[...equals])
      if let option = line.option(spelled: String(current[..<equals])) { candidates = line.values(of: option) }
    } else if !current.hasPrefix("-"), line.optionAwaitingValue == nil, line.takesObjects,
      let slash = current.firstIndex(of: "/")
    {
      // `KIND/NAME`
      prefix = String(current[...slash])
      candidates.names = [.objects(kind: String(current[..<slash]))]
    } else {
      candidates = unfiltered(for: current, in: line)
    }
    let names = Set(candidates.names.flatMap { $0.fetch(given: line.values) }).subtracting(line.operands).sorted()
    candidates.words = (candidates.words + Candidates.oneOf(names).words)
      .map { Candidates.Word(text: prefix + $0.text, help: $0.help) }.filter { $0.text.hasPrefix(current) }
    return candidates
  }

  private static func unfiltered(for current: String, in line: TypedLine) -> Candidates {
    if let option = line.optionAwaitingValue { return line.values(of: option) }
    if line.isPastOptions, line.command?.startsProgram == true { return .files }
    if current.hasPrefix("-"), !line.isPastOptions {
      let subcommand = line.command?.subcommand(in: line.operands)
      let own = line.command?.options.filter { subcommand?.options.contains($0.name) ?? true } ?? []
      return Candidates(words: (own + commonOptions).map { Candidates.Word(text: "--\($0.name)", help: $0.help) })
    }
    let typed = line.command.map { [$0.path] + line.operands } ?? Array(line.operands.drop { $0 == "help" })
    guard !typed.isEmpty else {
      let rows = CommandTree.topLevel.map { ($0.name, $0.summary) } + CommandTree.parents.map { ($0.name, $0.summary) }
      return Candidates(words: rows.map { Candidates.Word(text: $0, help: $1) })
    }
    var candidates = line.command.map { Self.operands(of: $0, after: line.operands) } ?? Candidates()
    let children = CommandTree.children(of: typed.joined(separator: " "))
    candidates.words += children.map { Candidates.Word(text: $0.lastWord, help: $0.summary) }
    return candidates
  }

  /// Reads the usage line: ` | ` separates its forms and `|` the choices of one operand; `...` repeats an operand. A choice in
  /// lower case stands for itself.
  private static func operands(of command: Command, after typed: [String]) -> Candidates {
    var typed = typed
    if let subcommand = command.subcommand(in: typed) { typed[0] = subcommand.words[0] }
    let usage = ([command.operands] + command.subcommands.map { "\($0.name) \($0.operands)" }).joined(separator: " | ")
    var choices: Set<Substring> = []
    var candidates = Candidates()
    for form in usage.filter({ $0 != "[" && $0 != "]" }).split(separator: " | ") {
      let words = form.split(separator: " ").prefix { !$0.hasPrefix("-") }
      var positions = words.filter { $0 != "..." }.map { $0.split(separator: "|") }
      if let last = positions.last, words.last == "..." { positions += Array(repeating: last, count: typed.count) }
      let fits = zip(positions, typed).allSatisfy { position, word in position.contains { !isLiteral($0) || $0 == word } }
      guard fits, typed.count < positions.count else { continue }
      choices.formUnion(positions[typed.count])
      // After a kind, NAME is an object of that kind.
      if positions[typed.count] == ["NAME"], let kind = typed.first, form.hasPrefix("KIND") {
        candidates.names.append(.objects(kind: kind))
      }
    }
    var texts: Set<String> = []
    for choice in choices {
      let values = isLiteral(choice) ? .oneOf([String(choice)]) : Candidates(placeholder: String(choice))
      texts.formUnion(values.words.map(\.text))
      candidates.names += values.names
      candidates.includesFiles = candidates.includesFiles || values.includesFiles
    }
    candidates.words = Candidates.oneOf(texts.sorted()).words
    return candidates
  }

  private static func isLiteral(_ choice: Substring) -> Bool { choice.first?.isLowercase == true }
}

/// A partly typed command line. Unlike `Arguments`, it ignores errors.
private struct TypedLine {
  /// The typed words that are not options.
  private var spelling: [String] = []
  private(set) var command: Command?
  private(set) var operands: [String] = []
  private(set) var optionAwaitingValue: CommandOption?
  /// The option values, keyed by option name.
  private(set) var values: [String: String] = [:]
  /// `--` was typed.
  private(set) var isPastOptions = false
  var takesObjects: Bool { command?.operands.contains("KIND/NAME") == true }

  init(_ words: [String]) {
    for word in words {
      if let option = optionAwaitingValue {
        values[option.name] = word
        optionAwaitingValue = nil
      } else if word == "--", !isPastOptions {
        isPastOptions = true
      } else if word.hasPrefix("-"), word != "-", !isPastOptions {
        let parts = word.split(separator: "=", maxSplits: 1).map(String.init)
        guard let option = option(spelled: parts[0]), option.placeholder != nil else { continue }
        if parts.count == 2 { values[option.name] = parts[1] } else { optionAwaitingValue = option }
      } else {
        add(word)
      }
    }
  }

  private mutating func add(_ word: String) {
    spelling.append(word)
    if let named = CommandTree.command(spelled: spelling.joined(separator: " ")) {
      command = named.command
      operands = named.implied.filter { !$0.hasPrefix("-") }
    } else {
      operands.append(word)
    }
  }

  /// Any command's options may appear before the command's name.
  func option(spelled word: String) -> CommandOption? {
    (commonOptions + (command?.options ?? CommandTree.commands.flatMap(\.options))).first { $0.isSpelled(word) }
  }

  func values(of option: CommandOption) -> Candidates {
    if option.name == "output", let command { return .oneOf(command.formats) }
    return option.values
  }
}
