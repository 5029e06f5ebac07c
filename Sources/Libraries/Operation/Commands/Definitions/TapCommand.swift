import AdminProtocol
import FoundationEssentials
import Primitives

extension Command {
  static let tap = Command(
    "tap", .inspect, scope: .cluster, summary: "stream the requests that pass through all nodes",
    discussion: """
      Runs until Ctrl-C. TCP connections are shown when they open and when they close. Each node reports at most 200 lines a
      second, and counts the ones it drops. A name can have a namespace, as in shop/cart.
      """,
    examples: [
      "mesh-node tap --service reviews --status failed",
      "mesh-node tap --caller productpage --path /reviews -o json",
    ],
    options: [
      .value("service", "SERVICE", "only requests to this service or workload"),
      .value("caller", "WORKLOAD", "only requests from this workload"),
      .value("method", "METHOD", "only this method; TCP for opaque connections"),
      .value("path", "PREFIX", "only paths that begin with this"),
      .value("status", "STATUS", "only this status: 503, 5xx, or failed for any failure"),
      .value("count", "N", "exit after this many requests"),
    ]
  ) { arguments in
    let format = try arguments.format
    let countMax = try arguments.number("count", in: 1...UInt64.max) ?? .max
    let query = ["service", "caller", "method", "path", "status"].compactMap { name in
      arguments.value(name).map { "\(name)=\(queryEscaped($0))" }
    }
    var shown: UInt64 = 0
    var width = 0
    var needsHeads = format == .table
    try AdminClient(arguments).follow("tap", AdminAPI.tap, query: query.joined(separator: "&")) {
      if exchange(&needsHeads, with: false) { Terminal.line(Terminal.styled(RequestLine.heads, .bold)) }
    } handle: { event in
      if let count = event.leftOut { Terminal.errorLine("(\(count) more were left out: narrow it down with an option)") }
      if let node = event.missing { warn(ofMissing: [node]) }
      guard let request = event.request else { return true }
      Terminal.line(format == .table ? request.row(&width) : try request.text(as: format))
      shown += 1
      return shown < countMax
    }
    return .done
  }
}

extension RequestLine {
  fileprivate static let heads = "TIME          STATUS      TOOK  CALL"

  /// The widest value that is aligned. A longer value only shifts the rest of its own line.
  private static let alignedMax = 60

  /// The time of day, UTC.
  var clock: String { String(time.dropFirst(11).prefix(12)) }
  var callerName: String { Self.short(caller) }
  var target: String {
    if !service.isEmpty { return Self.short(service) }
    return workload.isEmpty ? host : Self.short(workload)
  }
  var took: String {
    milliseconds < 10_000 ? "\((milliseconds * 10).rounded() / 10) ms" : "\((milliseconds / 100).rounded() / 10) s"
  }

  var outcome: String {
    if `protocol` == "tcp" { return flags == "-" ? "-" : flags }
    guard let grpcStatus, grpcStatus != 0 else { return status == 0 ? "-" : "\(status)" }
    return "grpc \(grpcStatus)"
  }

  private static func short(_ name: String) -> String { name.hasPrefix("default/") ? String(name.dropFirst(8)) : name }

  /// - Parameter width: the width of the `caller → service` column. It grows with the rows, since later ones are not known yet.
  fileprivate func row(_ width: inout Int) -> String {
    let hasFailed = status >= 500 || (grpcStatus ?? 0) != 0 || flags != "-"
    let outcome = outcome.rightAligned(to: 6)
    var call = "\(callerName.isEmpty ? "-" : callerName) → \(target)"
    width = max(width, min(call.count, Self.alignedMax))
    call += String(repeating: " ", count: max(0, width - call.count))
    let mirrorNote = detail == "mirror" ? "  (mirror)" : ""
    let rest =
      `protocol` == "tcp"
      ? "TCP \(detail), \(requestBytes) bytes there, \(responseBytes) back"
      : "\(method) \(path)  \(id)\(mirrorNote)"
    let note = hasFailed && `protocol` != "tcp" && flags != "-" ? "  \(flags)" : ""
    return "\(clock)  \(hasFailed ? Terminal.styled(outcome, .red) : outcome)  \(took.rightAligned(to: 8))  "
      + Terminal.clean("\(call)  \(rest)\(note)")
  }

  /// JSON on one line, so that other programs read line by line; YAML as documents.
  fileprivate func text(as format: OutputFormat) throws -> String {
    format == .json ? try json(self, layout: []) : "---\n" + (try yaml(self)).trimmedEnd
  }
}

extension String {
  fileprivate var trimmedEnd: String { hasSuffix("\n") ? String(dropLast()) : self }
}
