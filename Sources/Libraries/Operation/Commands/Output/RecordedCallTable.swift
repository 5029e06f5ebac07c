import AdminProtocol
import Glibc

extension [PolicyCheckAnswer.Line] {
  var calls: UInt64 { reduce(0) { $0 &+ $1.count } }

  /// - Parameter reason: the head of the last column.
  func table(_ reason: String) -> [String] {
    var table = Table("CALLS", "CALLER", "WORKLOAD", "PORT", "METHOD", "HOST", "PATH", "LAST", reason)
    for call in self {
      let addresses = call.sources ?? []
      let from = addresses.first.map { " at \($0)\(addresses.count > 1 ? " and \(addresses.count - 1) more" : "")" } ?? ""
      let caller = call.caller.isEmpty ? "without identity\(from)" : call.caller.replacing("spiffe://", with: "")
      table.row(
        "\(call.count)", caller, "\(call.namespace)/\(call.workload)", "\(call.port)",
        call.protocol == "tcp" ? "tcp" : call.method, call.host, call.path,
        age(Double(time(nil)) - Double(call.last) / 1000) + " ago", call.reason)
    }
    return table.lines
  }
}

extension PolicyCheckAnswer {
  private static let rowsShown = 20

  var earlierNote: String? {
    earlier.map { "not counted: \($0.calls) calls from before their callers were attached; such calls would be refused" }
  }

  /// Warns on standard error of the recorded calls that a change would deny. If none, only a dry run prints anything.
  func warn(isDryRun: Bool) {
    guard !refused.isEmpty || isDryRun else { return }
    let warning = Terminal.styled("warning: ", .yellow)
    func rows(_ lines: [Line], _ reason: String) -> [String] {
      let more = lines.count - Self.rowsShown
      return (Array(lines.prefix(Self.rowsShown)).table(reason) + (more > 0 ? ["and \(more) more; -o json has all"] : []))
        .map { "  " + $0 }
    }
    var lines: [String] = []
    if !refused.isEmpty {
      lines.append("\(warning)this change \(isDryRun ? "would refuse" : "refuses") \(refused.calls) of \(calls) recorded calls")
      lines += rows(refused, "WHY")
    } else if open.isEmpty, calls > 0 {
      lines.append("this change would refuse none of \(calls) recorded calls")
    }
    if !open.isEmpty {
      lines += ["\(warning)it may refuse \(open.calls) calls by attributes that the record lacks"] + rows(open, "WHAT")
    }
    if let note = earlierNote { lines.append("\(note); to list them: mesh-node policy check -f FILE") }
    for node in nodes {
      if let problem = node.problem {
        lines.append("\(warning)the calls to \(node.name) are missing: \(Terminal.clean(problem))")
      }
    }
    for line in lines { Terminal.errorLine(line) }
  }
}
