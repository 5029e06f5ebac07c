import CLinux
import Glibc
import Networking
import NodeSetup
import Primitives
import Synchronization

/// Standard output and error as a person sees them: colour only on a terminal, and never when NO_COLOR is set.
public enum Terminal {
  static let isInteractive = isatty(STDOUT_FILENO) == 1
  static let hasColour = isInteractive && getenv("NO_COLOR") == nil
  /// The `errno` of the first write to standard output that has failed, or 0.
  private static let outputError: Atomic<Int32> = Atomic(0)

  /// The columns of the window; nil unless standard output is one.
  static var width: Int? {
    let columns = Int(cl_terminal_columns(STDOUT_FILENO))
    return isInteractive && columns > 0 ? columns : nil
  }

  /// Breaks unstyled text between words where it is wider than the window.
  static func wrapped(_ text: String, indent: Int = 2) -> [String] {
    guard let width, text.count > width else { return [text] }
    return WordWrap(width: width)(text.split(separator: " "), after: String(text.prefix { $0 == " " }), indent: indent)
  }

  enum Style: String {
    case bold = "1"
    case dim = "2"
    case red = "31"
    case green = "32"
    case yellow = "33"
    case cyan = "36"
  }

  /// A placeholder for a style's escape character until output. It is random, so that untrusted text cannot inject styles.
  private static let styleMark = "<\(hexString(secureRandom(count: 8)))>"

  static func styled(_ text: String, _ style: Style) -> String {
    hasColour ? "\(styleMark)[\(style.rawValue)m\(text)\(styleMark)[0m" : text
  }

  /// Writes a line to standard output, with control characters escaped but for tabs and line ends.
  static func line(_ text: String = "") { write(clean(text, keeping: layout) + "\n", to: STDOUT_FILENO) }
  /// Writes a line to standard error, escaped as in `line`.
  public static func errorLine(_ text: String) { write(clean(text, keeping: layout) + "\n", to: STDERR_FILENO) }

  public static func warn(_ text: String) { errorLine(Journal.marked(styled("warning: ", .yellow) + text, as: .warning)) }
  public static func error(_ text: String) { errorLine(Journal.marked(styled("error: ", .red) + text, as: .error)) }
  private static let layout: [Unicode.Scalar] = ["\n", "\t"]

  /// Replaces the previously drawn lines without flicker, cutting off whatever does not fit the window.
  static func redraw(_ lines: [String]) {
    let rows = Int(cl_terminal_rows(STDOUT_FILENO))
    let shown = rows > 1 && lines.count >= rows ? lines.prefix(rows - 2) + ["… a larger window shows more"] : lines[...]
    // Turn line wrapping off, go to the top, erase each line before writing it, erase the rest, and turn wrapping on again.
    write("\u{1B}[?7l\u{1B}[H" + shown.map { "\u{1B}[K\(clean($0))\n" }.joined() + "\u{1B}[J\u{1B}[?7h")
  }

  /// A failure on standard output does not interrupt a change that is under way, but the command then ends with an error.
  static func write(_ text: String, to descriptor: Int32 = STDOUT_FILENO) {
    let isOutput = descriptor == STDOUT_FILENO
    // Write nothing after a failure: if a full disk had room again, later text would hide that some is missing.
    if isOutput, hasOutputEnded { return }
    var bytes = Array(text.utf8)[...]
    if hasColour { bytes.replace(styleMark.utf8, with: [0x1B]) }
    while !bytes.isEmpty {
      let written = bytes.withUnsafeBytes { Glibc.write(descriptor, $0.baseAddress, $0.count) }
      let code: Int32 = written < 0 ? errno : EIO
      if written > 0 {
        bytes = bytes.dropFirst(written)
      } else if code == EAGAIN {
        var entry = pollfd(fd: descriptor, events: Int16(POLLOUT), revents: 0)
        poll(&entry, 1, -1)
      } else if code != EINTR {
        if isOutput { outputError.store(code, ordering: .relaxed) }
        return
      }
    }
  }

  private static var hasOutputEnded: Bool { outputError.load(ordering: .relaxed) != 0 }

  /// Why standard output is incomplete. Nil if it is whole, or if its reader wanted no more, as with `head` and `grep -q`.
  static var outputFailure: String? {
    let code = outputError.load(ordering: .relaxed)
    return code == 0 || code == EPIPE ? nil : "writing to standard output: \(errorText(code))"
  }

  /// For commands that print without end: ends the process once a write has failed, or the reader of a pipe has gone.
  static func endIfUnread() {
    var entry = pollfd(fd: STDOUT_FILENO, events: 0, revents: 0)
    let hasLostReader = poll(&entry, 1, 0) > 0 && entry.revents & Int16(POLLERR) != 0
    if hasOutputEnded || hasLostReader { ExitStatus.failed.endProcess() }
  }

  /// Control bytes and escapes from data (names, paths) never reach the terminal as such.
  static func clean(_ text: String) -> String { clean(text, keeping: []) }

  private static func clean(_ text: String, keeping kept: [Unicode.Scalar]) -> String {
    func isEscaped(_ scalar: Unicode.Scalar) -> Bool { scalar.steersTerminals && !kept.contains(scalar) }
    // All output passes here, and this target's generic code is slow, so this is a plain loop.
    for scalar in text.unicodeScalars where isEscaped(scalar) {
      return text.unicodeScalars.map { isEscaped($0) ? $0.escaped(asASCII: true) : String($0) }.joined()
    }
    return text
  }

  /// Colours a word according to the state that it names.
  static func state(_ word: String, shownAs shown: String? = nil) -> String {
    let text = shown ?? word
    return switch word {
    case "alive", "healthy", "valid", "ready", "leader", "connected": styled(text, .green)
    case "suspect", "starting", "expiring", "draining", "leaving", "warning", "invited", "joining", "unseen", "unconfirmed":
      styled(text, .yellow)
    case "dead", "unhealthy", "unreachable", "expired", "error", "missing", "silent", "refused": styled(text, .red)
    case "stopped", "left", "unknown", "-": styled(text, .dim)
    default: text
    }
  }
}
