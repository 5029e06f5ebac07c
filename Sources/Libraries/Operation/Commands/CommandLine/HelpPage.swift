import CLinux
import Glibc

/// Blocks of help text, wrapped at the width of the terminal. `scripts/package/manual` reads this layout.
struct HelpPage {
  private static let widthMin: Int = 40
  /// Longer lines are hard to read, however wide the window is.
  private static let terminalWidthMax: Int = 120
  /// If less width than this remains for a description, it moves to the line below its term.
  private static let descriptionWidthMin: Int = 30

  private let width: Int
  private var blocks: [[String]] = []
  private var wrap: WordWrap { WordWrap(width: width) }

  init() {
    let columns = Int(cl_terminal_columns(STDOUT_FILENO))
    let wanted = currentEnvironment()["COLUMNS"].flatMap { Int($0) }
    width = max(Self.widthMin, wanted ?? (Terminal.isInteractive && columns > 0 ? min(columns, Self.terminalWidthMax) : 80))
  }

  var text: String { blocks.filter { !$0.isEmpty }.joined(separator: [""]).joined(separator: "\n") }

  mutating func add(usages: [String]) {
    blocks.append(
      usages.enumerated().flatMap { wrap($1.split(separator: " "), after: $0 == 0 ? "usage: " : "   or: ", indent: 9) })
  }

  mutating func add(summary: String) { add(paragraphs: summary.prefix(1).uppercased() + summary.dropFirst() + ".") }

  mutating func add(subcommands rows: [(String, String)], of path: String) {
    add("subcommands", rows: rows)
    if !rows.isEmpty { add(paragraphs: "Each has its own help: mesh-node \(path) SUBCOMMAND --help") }
  }

  mutating func add(paragraphs text: String) {
    for paragraph in text.split(separator: "\n\n") {
      var lines = [String]()
      var words = [Substring]()
      for line in paragraph.split(separator: "\n") {
        guard line.hasPrefix(" ") else {
          words += line.split(separator: " ")
          continue
        }
        lines += wrap(words) + wrap(line.split(separator: " "), after: "  ", indent: 4)
        words = []
      }
      blocks.append(lines + wrap(words))
    }
  }

  /// - Parameter column: the least width of the first column.
  mutating func add(_ heading: String, rows: [(String, String)], column: Int = 0) {
    guard let longest = rows.map(\.0.count).max() else { return }
    let indent = max(column, longest) + 4
    let lines = rows.flatMap { term, description in
      let words = description.split(separator: " ")
      guard width - indent >= Self.descriptionWidthMin else {
        return ["  " + term] + wrap(words, after: String(repeating: " ", count: 8), indent: 8)
      }
      return wrap(words, after: "  " + term + String(repeating: " ", count: indent - 2 - term.count), indent: indent)
    }
    blocks.append(["\(heading):"] + lines)
  }

  /// A wrapped example can still be pasted into a shell.
  mutating func add(examples: [String]) {
    guard !examples.isEmpty else { return }
    blocks.append(["examples:"] + examples.flatMap { wrap(Self.shellWords(of: $0), after: "  ", indent: 6, ending: " \\") })
  }

  /// The parts between which a command line may break: neither within quotes, nor between an option and its value.
  private static func shellWords(of line: String) -> [Substring] {
    var parts: [Substring] = []
    for word in line.split(separator: " ") {
      let last = parts.last ?? ""
      let isQuoted = last.count { $0 == "'" } % 2 == 1
      let isValue = last.hasPrefix("-") && !last.contains(" ") && !word.hasPrefix("-")
      if isQuoted || isValue { parts[parts.count - 1] += " " + word } else { parts.append(word) }
    }
    return parts
  }
}
