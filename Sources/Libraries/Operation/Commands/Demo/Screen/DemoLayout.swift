import AdminProtocol
import Primitives

/// Arranges the demo's screen for a window. The URL, the nodes, the pages and the next commands come first; events and the
/// applications' processes get the room that is left. In a small window, the commands make way for a failover's events.
struct DemoLayout {
  let view: DemoView
  let columns: Int
  let rows: Int

  /// Enough lines for the events of one failover.
  private static let eventLinesMin: Int = 5
  private static let eventLinesMax: Int = 12

  func lines(commands: NextCommands, events: [String]) -> [String] {
    let head = [title, address, ""]
    let commandLines =
      [Terminal.styled("In a second terminal, in this folder:", .dim)]
      + commands.brief(columns: columns - 2).map { "  \($0)" } + [""]
    var foot = [leaderless] + traffic + [""] + commandLines
    let nodes = nodeLines(atMost: max(4, rows - head.count - foot.count - Self.eventLinesMin))
    let lacksRoomForEvents = rows - head.count - foot.count - nodes.count < 2
    if view.traffic?.outage != nil, lacksRoomForEvents { foot.removeLast(commandLines.count) }
    let room = rows - head.count - foot.count - nodes.count
    let processes = room >= workloadLines.count + Self.eventLinesMin ? workloadLines : []
    let eventLineCount = max(0, min(room - processes.count, Self.eventLinesMax))
    let eventLines = events.flatMap(WordWrap(width: columns).cutting).suffix(eventLineCount)
    return head + nodes + processes + foot + eventLines.map { Terminal.styled($0, .yellow) }
  }

  private var title: String {
    Terminal.styled("mesh-node demo", .bold)
      + (view.ownsNodes ? "    k kills the leader    q or Ctrl-C ends the demo" : "    q or Ctrl-C ends Bookinfo on this host")
  }

  private var address: String {
    guard let first = view.pages.first else {
      return view.members.isEmpty ? "" : #"No node runs a gateway. Set "gateway": true in a node's cluster file."#
    }
    let both = view.pages.prefix(2).joined(separator: " or ")
    return "Open " + Terminal.styled(both.count + 5 <= columns ? both : first, .cyan)
  }

  /// The notice shown when there is no Raft leader; empty during start-up or with a leader.
  private var leaderless: String {
    guard view.traffic != nil, !view.members.isEmpty, view.members.leader == nil else { return "" }
    return Terminal.styled("No leader: roles move and changes work only with a majority of the voters.", .red)
  }

  private func nodeLines(atMost count: Int) -> [String] {
    guard view.ownsNodes || !view.members.isEmpty else { return ["No node of this host answers."] }
    var table = Table("NODE", view.ownsNodes ? "PID" : "ADDRESS", "STATE", "CONSENSUS", "ROLES", states: [2, 3])
    func row(_ name: String, _ place: String, _ member: MemberInfo?, state: String? = nil) {
      table.row(
        name, place, state ?? member?.shownState ?? "starting", member?.consensus ?? "",
        member?.roles.joined(separator: ",") ?? "")
    }
    if view.ownsNodes {
      for process in view.processes where process.isNode {
        let member = view.members.first { $0.name == process.name }
        // Other nodes report a node as alive until they notice that its process has ended.
        let isUnnoticed = process.processID == nil && (member == nil || member?.state == "alive")
        row(process.name, process.processID.map { "\($0)" } ?? "", member, state: isUnnoticed ? "ended" : nil)
      }
      return table.fitted(to: columns, columnsMin: 5).lines
    }
    // The table's heading takes one line. If not all nodes fit, "and N more" takes another, and the urgent nodes come first.
    let fits = view.members.count < count
    let urgent = view.members.filter { $0.state != "alive" || !$0.roles.isEmpty }
    let shown = fits ? view.members : Array((urgent + view.members.filter { !urgent.contains($0) }).prefix(count - 2))
    for member in shown { row(member.name, member.address, member) }
    return table.fitted(to: columns, columnsMin: 5).lines + (fits ? [] : ["and \(view.members.count - shown.count) more"])
  }

  private var workloadLines: [String] {
    var table = Table("WORKLOAD", "PID")
    for process in view.processes where !process.isNode { table.row(process.name, process.processID.map { "\($0)" } ?? "") }
    return [""] + table.lines
  }

  private var traffic: [String] {
    guard let traffic = view.traffic else { return ["Pages    waiting until the page is served …"] }
    let rate = "\(oneDecimal(traffic.pagesPerSecond)) a second, median \(oneDecimal(traffic.median.inMilliseconds)) ms"
    let shares = Self.shares(traffic)
    return ["Pages    \(Self.words(traffic.total)); \(rate)"]
      + (traffic.outage.map { ["         \(Self.words($0.pages)) since \($0.node) ended"] } ?? [])
      + WordWrap(width: columns, separator: " · ")(
        shares.isEmpty ? [""] : shares.map { $0[...] }, after: "Reviews  ", indent: 9)
  }

  private static func words(_ pages: TrafficGenerator.Counts) -> String {
    let failed = Terminal.styled("\(pages.failed) failed", pages.failed == 0 ? .green : .red)
    return "\(pages.sent) pages, \(failed)" + (pages.incomplete == 0 ? "" : ", \(pages.incomplete) incomplete")
  }

  private static func shares(_ traffic: DemoView.Traffic) -> [String] {
    let isBrief = traffic.shares.count > 3
    return traffic.shares.map {
      "\(isBrief ? $0.reviews.rawValue.prefix { $0 != "," } : $0.reviews.rawValue[...]) \($0.percent)%"
    }
  }

  /// A one-line summary, for when the output is not a terminal.
  static func summary(of view: DemoView) -> String {
    guard !view.members.isEmpty else {
      return view.traffic == nil && view.ownsNodes ? "the nodes are starting" : "no node answers"
    }
    let roles = view.roles.map { "\($0.role)=\($0.holder ?? "none")/\($0.epoch)" }.joined(separator: " ")
    let pages = view.traffic.map { [words($0.total), "median \(oneDecimal($0.median.inMilliseconds)) ms"] + shares($0) } ?? []
    return (["\(view.members.count { $0.state == "alive" }) alive", roles] + pages).filter { !$0.isEmpty }
      .joined(separator: " · ")
  }
}
