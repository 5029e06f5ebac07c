import Primitives
import SnapshotModel
import Traffic

extension Explanation {
  /// Lines for a terminal: the request, each rule with its verdict, the split, the policies and the endpoints.
  public var text: String {
    let isOpaque = [Self.connectionMethod, Self.flowMethod].contains(method) && target.isEmpty
    let traffic = method == Self.flowMethod ? "datagrams" : "a connection"
    var lines =
      isOpaque
      ? ["\(traffic) to \(authority), port \(port)", "service       \(virtualHost ?? "none")"]
      : ["\(method) \(target) for \(authority), port \(port)", "virtual host  \(virtualHost ?? "none")"]
    lines += rules.flatMap(Self.lines(of:))
    if rulesNotReached > 0 { lines.append("    \(rulesNotReached) more not reached") }
    var verdictLine = "verdict       \(verdict.sentence)"
    if let status = verdict.status { verdictLine += ", status \(status), flags \(verdict.flags)" }
    lines.append(verdictLine)
    for share in split {
      lines.append("  \(Self.rounded(share.percent)) % → \(share.cluster)\(share.exists ? "" : " (does not exist)")")
    }
    for policy in policies { lines.append("\(Self.padded(policy.name, to: 13)) \(policy.value)") }
    for cluster in clusters { lines += Self.lines(cluster) }
    return lines.map(Self.oneLine).joined(separator: "\n") + "\n"
  }

  /// Keeps user-supplied text on one line, so that a newline in a match value cannot forge a line of output.
  static func oneLine(_ text: String) -> String {
    text.unicodeScalars.map { $0.steersTerminals ? $0.escaped(asASCII: true) : String($0) }.joined()
  }

  static func lines(of rule: Rule) -> [String] {
    let origin = rule.origin.map { " (\($0))" } ?? ""
    return ["  \(rule.isDeciding ? "✓" : "✗") route \(rule.name)\(origin)"] + rule.reasons.map { "      \($0)" }
  }

  private static func lines(_ cluster: ClusterView) -> [String] {
    let rule = cluster.destinationRule.map { ", DestinationRule \($0)" } ?? ""
    var lines = ["upstream      \(cluster.name): \(cluster.loadBalancer), TLS \(cluster.tls)\(rule)"]
    for endpoint in cluster.endpoints {
      let place = [endpoint.workload, endpoint.node.map { "on \($0)" }].compactMap(\.self).joined(separator: " ")
      let mark = endpoint.isEligible ? "✓" : "✗"
      lines.append(
        "  \(mark) \(padded(endpoint.address, to: 21)) \(padded(endpoint.health.rawValue, to: 11)) "
          + "priority \(endpoint.priority) weight \(endpoint.weight) \(endpoint.locality)"
          + (place.isEmpty ? "" : " \(place)"))
      if endpoint.isLegacyHTTP == true {
        lines.append(
          "      --legacy-http: header case, Server and reason phrases are kept; bare LF and stray blanks are mended")
      }
    }
    if cluster.endpointsNotShown > 0 { lines.append("    \(cluster.endpointsNotShown) more") }
    if let canary = cluster.canary, let weight = cluster.canaryWeight {
      lines.append("    a release is under way: \(weight) % go to \(canary) while it has a healthy endpoint")
    }
    if cluster.endpoints.isEmpty {
      lines.append(cluster.isOriginalDestination == true ? "    to the address that the call names" : "    no endpoints")
    }
    return lines
  }

  private static func padded(_ text: String, to width: Int) -> String {
    text + String(repeating: " ", count: max(0, width - text.count))
  }

  private static func rounded(_ percent: Double) -> String {
    let tenths = (percent * 10).rounded() / 10
    return tenths == tenths.rounded() ? String(Int(tenths)) : String(tenths)
  }
}
