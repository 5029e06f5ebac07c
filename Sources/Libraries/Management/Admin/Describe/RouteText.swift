import Primitives
import SnapshotModel
import Traffic

/// Formats parts of the snapshot as human-readable text.
enum RouteText {
  static func match(_ route: Route, showsValues: Bool = true) -> String {
    guard !route.matches.isEmpty else { return "*" }
    return route.matches.map { one($0, showsValues) }.joined(separator: " | ")
  }

  private static func one(_ match: RouteMatch, _ showsValues: Bool) -> String {
    func field(_ field: FieldMatch) -> String {
      field.name.decoded + (showsValues || field.match == .present ? value(field.match) : "=\(Redaction.mark)")
    }
    var parts: [String] = []
    switch match.path {
    case .exact(let bytes): parts.append(bytes.decoded)
    case .prefix(let bytes), .segmentPrefix(let bytes): parts.append("\(bytes.decoded)*")
    case .regex(let pattern): parts.append("~\(pattern.source)")
    case nil: break
    }
    if let method = match.method { parts.append("method\(value(method))") }
    if let authority = match.authority { parts.append("authority\(value(authority))") }
    if let scheme = match.scheme { parts.append("scheme\(value(scheme))") }
    parts += match.headers.map(field)
    parts += match.withoutHeaders.map { "not \(field($0))" }
    parts += match.queryParameters.map { "?\(field($0))" }
    return parts.isEmpty ? "*" : parts.joined(separator: " & ")
  }

  private static func value(_ match: StringMatch) -> String {
    switch match {
    case .exact(let bytes): "=\(bytes.decoded)"
    case .prefix(let bytes): "=\(bytes.decoded)*"
    case .regex(let pattern): "~\(pattern.source)"
    case .present: " present"
    }
  }

  static func destination(_ route: Route) -> String {
    switch route.action {
    case .forward(let destinations):
      destinations.map { destination in
        let share = destinations.count > 1 ? " \(destination.weight)" : ""
        return destination.clusterName + share + (destination.cluster == nil ? " (missing)" : "")
      }.joined(separator: ", ")
    case .redirect(let redirect): "redirect \(redirect.status)"
    case .directResponse(let status, _): "answer \(status)"
    }
  }

  static func discovery(_ discovery: Cluster.Discovery) -> String {
    switch discovery {
    case .listed: "EDS"
    case .dns: "STRICT_DNS"
    case .logicalDNS: "LOGICAL_DNS"
    case .originalDestination: "ORIGINAL_DST"
    }
  }

  static func algorithm(_ algorithm: LoadBalancerPolicy.Algorithm) -> String {
    if case .consistentHash = algorithm { "CONSISTENT_HASH" } else { algorithm.word }
  }

  static func tls(_ tls: UpstreamTLS) -> String { if case .automatic = tls { "auto" } else { tls.word } }
}
