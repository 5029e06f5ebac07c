import MeshObjects
import SnapshotModel

extension GatewayAPI.Session {
  /// The proxy's session persistence settings for a rule.
  ///
  /// - Parameter rule: a mesh-wide identifier of the rule, from which a session without a name derives one.
  func persistence(of rule: String, _ matches: [GatewayAPI.HTTPMatch]) -> SessionPersistence {
    let own = "mesh-session-" + String(EndpointCompiler.key(rule), radix: 16)
    let name = name ?? own
    let sentName = isHeader ? name.lowercased() : name
    return SessionPersistence(
      name: Array(sentName.utf8), carrier: isHeader ? .header : .cookie(path: cookiePath ?? Self.path(of: matches)),
      absoluteTimeout: absoluteTimeout, idleTimeout: idleTimeout, isPermanent: isPermanent)
  }

  /// The longest path, by whole segments, that every request of the rule begins with.
  private static func path(of matches: [GatewayAPI.HTTPMatch]) -> String {
    var common: [Substring]?
    for match in matches {
      let text: String
      switch match.path {
      case .exact(let path), .prefix(let path): text = match.grpc == nil ? path : ""
      case .regex: text = ""
      }
      let segments = text.split(separator: "/")
      common = common.map { known in zip(known, segments).prefix { $0 == $1 }.map(\.0) } ?? segments
    }
    return "/" + (common ?? []).joined(separator: "/")
  }
}
