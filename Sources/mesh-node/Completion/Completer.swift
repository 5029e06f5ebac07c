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

  static let files = Candidates(includesFiles: true)

  static func oneOf(_ texts: [String]) -> Candidates { Candidates(words: texts.map { Word(text: $0) }) }
}

/// Completes a command line from the declarations of the commands. It reads no file and asks no node.
struct Completer {
  let commands: [Command]

  /// - Parameters:
  ///   - current: the part of the word before the cursor.
  ///   - earlier: the words between the program's name and that one.
  func candidates(for current: String, after earlier: [String]) -> Candidates {
    var candidates = unfiltered(for: current, after: earlier)
    candidates.words.removeAll { !$0.text.hasPrefix(current) }
    return candidates
  }

  private func unfiltered(for current: String, after earlier: [String]) -> Candidates {
    let line = TypedLine(earlier, commands: commands)
    if let option = line.optionAwaitingValue { return line.values(of: option) }
    if line.isPastOptions, line.command?.startsProgram == true { return .files }
    if current.hasPrefix("-"), !line.isPastOptions { return options(for: current, in: line) }
    if let command = line.command { return Self.operands(of: command, after: line.operands) }
    guard line.operands.isEmpty || line.operands == ["help"] else { return Candidates() }
    return Candidates(words: commands.map { Candidates.Word(text: $0.name, help: $0.summary) })
  }

  private func options(for current: String, in line: TypedLine) -> Candidates {
    guard let equals = current.firstIndex(of: "=") else {
      let options = (line.command?.options ?? []) + commonOptions
      return Candidates(words: options.map { Candidates.Word(text: "--\($0.name)", help: $0.help) })
    }
    guard let option = line.option(spelled: String(current[..<equals])) else { return Candidates() }
    var values = line.values(of: option)
    values.words = values.words.map { Candidates.Word(text: current[...equals] + $0.text) }
    return values
  }

  /// Reads the usage line: ` | ` separates its forms and `|` the choices of one operand; `...` repeats an operand. A choice in
  /// lower case stands for itself.
  private static func operands(of command: Command, after typed: [String]) -> Candidates {
    var choices: Set<Substring> = []
    for form in command.operands.filter({ $0 != "[" && $0 != "]" }).split(separator: " | ") {
      let words = form.split(separator: " ").prefix { !$0.hasPrefix("-") }
      var positions = words.filter { $0 != "..." }.map { $0.split(separator: "|") }
      if let last = positions.last, words.last == "..." { positions += Array(repeating: last, count: typed.count) }
      let fits = zip(positions, typed).allSatisfy { position, word in position.contains { !isLiteral($0) || $0 == word } }
      if fits, typed.count < positions.count { choices.formUnion(positions[typed.count]) }
    }
    var texts = choices.filter(isLiteral).map(String.init)
    if choices.contains("KIND") || choices.contains("KIND,KIND") { texts += ObjectKind.allCases.map(name) }
    var candidates = Candidates.oneOf(texts.sorted())
    candidates.includesFiles = choices.contains("FILE") || choices.contains("FOLDER")
    return candidates
  }

  private static func isLiteral(_ choice: Substring) -> Bool { choice.first?.isLowercase == true }

  /// The plural, as kubectl completes it; with the API group where two kinds share it.
  private static func name(of kind: ObjectKind) -> String {
    let plural = ObjectKind.plural(of: kind.documentKind.lowercased())
    return ObjectKind(named: plural) == kind ? plural : "\(plural).\(kind.group)"
  }
}

/// An unfinished command line. Unlike `Arguments` it passes over mistakes.
private struct TypedLine {
  private let commands: [Command]
  private(set) var command: Command?
  private(set) var operands: [String] = []
  private(set) var optionAwaitingValue: CommandOption?
  /// `--` was typed.
  private(set) var isPastOptions = false

  init(_ words: [String], commands: [Command]) {
    self.commands = commands
    for word in words {
      if optionAwaitingValue != nil {
        optionAwaitingValue = nil
      } else if word == "--", !isPastOptions {
        isPastOptions = true
      } else if word.hasPrefix("-"), word != "-", !isPastOptions {
        if let option = option(spelled: word), option.placeholder != nil { optionAwaitingValue = option }
      } else if command == nil, operands.isEmpty, let named = commands.first(where: { $0.name == word }) {
        command = named
      } else {
        operands.append(word)
      }
    }
  }

  /// Before the command's name, the options of any command may stand.
  func option(spelled word: String) -> CommandOption? {
    (commonOptions + (command?.options ?? commands.flatMap(\.options))).first { $0.isSpelled(word) }
  }

  func values(of option: CommandOption) -> Candidates {
    if option.name == "output", let command { return .oneOf(command.formats) }
    return option.values
  }
}
