import Primitives
import Traffic

/// Formats a duration for display.
public enum MicrosecondText {
  public static func text(_ microseconds: UInt64) -> String {
    switch microseconds {
    case ..<10_000: "\(tenths(microseconds, 1000)) ms"
    case ..<1_000_000: "\(microseconds / 1000) ms"
    default: "\(tenths(microseconds, 1_000_000)) s"
    }
  }

  private static func tenths(_ value: UInt64, _ unit: UInt64) -> String {
    let tenths = (value &* 10 &+ unit / 2) / unit
    return "\(tenths / 10).\(tenths % 10)"
  }
}

extension RequestTree {
  /// Lines for a terminal: the cause first, then the calls in order, then how the deciding one was routed.
  ///
  /// - Parameter id: the request id that the user asked for.
  public func text(of id: String) -> String {
    guard let first = hops.first?.request else { return "" }
    let cause = RequestCause(of: self)
    var lines = [
      "request   \(id)", "          \(first.method) \(first.path) for \(first.host), \(Self.outcome(first))",
      "          \(UTCTime.preciseText(milliseconds: first.began / 1000)), revision \(first.revision)", "",
    ]
    if let cause {
      lines.append("cause     \(cause.sentence)")
      if !first.hasFailed, hops[cause.hop].request.hasFailed {
        lines.append("          The request itself was answered all the same.")
      }
      lines += ["next      \(cause.next)", ""]
    } else {
      lines += ["cause     Nothing went wrong on the calls that were kept.", ""]
    }
    lines.append("   START      TOOK  STATUS  CALL")
    for hop in hops { lines += Self.line(hop) }
    if let hop = cause.map({ hops[$0.hop] }) ?? hops.first { lines += Self.details(hop) }
    return lines.map(Explanation.oneLine).joined(separator: "\n") + "\n"
  }

  private static func outcome(_ request: PastRequest) -> String {
    let time = MicrosecondText.text(request.duration)
    return request.status == 0 ? "no answer after \(time)" : "answered \(request.status) after \(time)"
  }

  private static func line(_ hop: Hop) -> [String] {
    let request = hop.request
    let source = short(request.source)
    let from = if request.side == .gateway { "client at \(source)" } else if source.isEmpty { "unknown" } else { source }
    let onNode = hop.targetNode.isEmpty ? "" : " on \(hop.targetNode)"
    let place = hop.target.isEmpty ? "" : " (\(short(hop.target))\(onNode))"
    func row(_ side: PastRequest, start: String, _ words: String) -> String {
      let took = MicrosecondText.text(side.duration).rightAligned(to: 8)
      let status = (side.status == 0 ? "-" : "\(side.status)").rightAligned(to: 6)
      let flags = side.flags == "-" ? "" : "  \(side.flags)"
      return "\(start.rightAligned(to: 8))  \(took)  \(status)  \(String(repeating: "  ", count: hop.depth))\(words)\(flags)"
    }
    let called = request.service.isEmpty ? request.host : short(request.service)
    let first = row(request, start: MicrosecondText.text(hop.start), "\(from) → \(called)\(place)")
    guard hop.caller != nil else { return [first] }
    return [first] + hop.workload.map { row($0.request, start: "", "  of which on \($0.node)") }
  }

  private static func details(_ hop: Hop) -> [String] {
    var lines = [""]
    let request = hop.request
    if let routing = request.routing {
      lines.append("routed    by \(hop.told.node): \(routing.virtualHost ?? "no virtual host")")
      lines += routing.rules.flatMap(Explanation.lines(of:))
      if routing.rulesNotShown > 0 { lines.append("    \(routing.rulesNotShown) more") }
      if !routing.cluster.isEmpty { lines.append("upstream  \(routing.cluster)") }
      if let endpoint = routing.endpoint {
        lines.append("endpoint  \(endpoint)\(routing.node.map { " on \($0)" } ?? ""): \(routing.choice)")
      }
      lines += routing.obstacles.map { "unfit     \($0)" }
      if let timeout = routing.timeout { lines.append("timeout   \(MicrosecondText.text(timeout * 1000))") }
    }
    for (number, one) in request.tries.enumerated() {
      let place = [one.endpoint, short(one.workload)].filter { !$0.isEmpty }.joined(separator: " ")
      lines.append("try \(number + 1)     \(place): \(one.failure) after \(MicrosecondText.text(one.duration))")
    }
    for access in ([request] + hop.workload.map(\.request)).compactMap(\.access) {
      lines.append("access    \(short(access.place)) \(access.isAllowed ? "allows" : "denies") it: \(access.reason)")
      lines += access.nearest.map { "          \($0.sentence)" }
    }
    return lines.count > 1 ? lines : []
  }

  /// Omits the `default` namespace, since most meshes have no other.
  private static func short(_ name: String) -> String { name.hasPrefix("default/") ? String(name.dropFirst(8)) : name }
}
