import CLinux
import Glibc

/// The demo's output: a screen that is redrawn in place on a terminal, and plain lines elsewhere.
struct DemoScreen {
  private let commands: NextCommands
  private var events: [String] = []
  private var hasBegun: Bool = false
  private var shownPages: Set<String> = []
  private var nextSummary: ContinuousClock.Instant = .now

  /// More than the tallest layout shows.
  private static let eventsKept: Int = 20

  init(_ commands: NextCommands) { self.commands = commands }

  mutating func note(_ text: String) {
    events = events.suffix(Self.eventsKept - 1) + [text]
    if !Terminal.isInteractive { Terminal.line(text) }
  }

  mutating func show(_ view: DemoView, at now: ContinuousClock.Instant) {
    defer { hasBegun = true }
    guard Terminal.isInteractive else { return showLines(view, at: now) }
    // Assume the classic size if the terminal reports none. The last row holds the cursor.
    let columns = Int(cl_terminal_columns(STDOUT_FILENO))
    let rows = Int(cl_terminal_rows(STDOUT_FILENO))
    let width = columns > 0 ? max(20, columns) : 80
    let height = rows > 0 ? rows : 24
    let layout = DemoLayout(view: view, columns: width, rows: height - 1)
    // Scroll the window's contents into the scrollback instead of overwriting them.
    if !hasBegun { Terminal.write(String(repeating: "\n", count: layout.rows)) }
    Terminal.redraw(layout.lines(commands: commands, events: events))
  }

  private mutating func showLines(_ view: DemoView, at now: ContinuousClock.Instant) {
    for page in view.pages where shownPages.insert(page).inserted { Terminal.line("open \(page)") }
    if !hasBegun {
      for process in view.processes where process.isNode {
        Terminal.line("node \(process.name) is process \(process.processID ?? 0)")
      }
      Terminal.line((["Ctrl-C ends the demo. In a second terminal, in this folder:"] + commands.all).joined(separator: "\n  "))
    }
    guard now >= nextSummary else { return }
    Terminal.line(DemoLayout.summary(of: view))
    nextSummary = now + .seconds(5)
  }
}
