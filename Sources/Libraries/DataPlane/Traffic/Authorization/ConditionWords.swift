import Primitives
import SnapshotModel

// Describes the conditions of rules as phrases that follow "if".

extension NearestRule {
  public var sentence: String {
    let conditions = missing.map(\.condition).joined(separator: " and ")
    return "\(rule.place) would allow it" + (conditions.isEmpty ? "" : " if \(conditions)")
  }
}

extension AuthorizationRule.Origin {
  /// The rule's location, in the format that `analyze` uses for an object's field.
  public var place: String { "rules[\(rule)] of \(namespace)/\(policy)" }
}

extension AttributeTest {
  /// The condition as a phrase, such as `the method were GET or HEAD`.
  var condition: String {
    let values = any.isEmpty ? none : any
    let isPresence = values.contains(.present)
    if isPresence { return "\(attribute.words) were \(any.isEmpty ? "missing" : "there")" }
    let shown = values.prefix(TrafficLimits.conditionValuesMax).map { "\($0)" }
    let more = values.count - shown.count
    let list = shown.joined(separator: " or ") + (more > 0 ? " or one of \(more) more" : "")
    return "\(attribute.words) were \(any.isEmpty ? "not " : "")\(list)"
  }
}

extension CallAttribute {
  public var words: String {
    switch self {
    case .principal: "the caller"
    case .trustDomain: "the caller's trust domain"
    case .namespace: "the caller's namespace"
    case .serviceAccount: "the caller's service account"
    case .sourceAddress: "the caller's address"
    case .remoteAddress: "the client's address"
    case .destinationAddress: "the workload's address"
    case .destinationPort: "the workload's port"
    case .serverName: "the server name of the TLS handshake"
    case .host: "the host"
    case .method: "the method"
    case .path: "the path"
    case .target: "path and query"
    case .header(let name): "the header \(String(decoding: name, as: UTF8.self))"
    case .requestPrincipal: "the token's issuer and subject"
    case .audiences: "the token's audience"
    case .presenter: "the token's presenter"
    case .claim(let names): "the token's claim \(names.joined(separator: "."))"
    }
  }
}

extension ValueMatch: CustomStringConvertible {
  /// The value as it is written in a policy.
  public var description: String {
    switch self {
    case .exact(let value): return value.isEmpty ? "''" : value.decoded
    case .prefix(let value): return "\(value.decoded)*"
    case .suffix(let value): return "*\(value.decoded)"
    case .present: return "*"
    case .parts(let parts): return parts.map(\.decoded).joined(separator: "*")
    case .template(let template):
      let parts = template.parts.map { part in if case .text(let bytes) = part { bytes.decoded } else { "{*}" } }
      return parts.joined() + (template.tail.map { "{**}\($0.decoded)" } ?? "")
    case .block(let block): return "\(block)"
    case .ports(let range): return range.count == 1 ? "\(range.lowerBound)" : "\(range.lowerBound)-\(range.upperBound)"
    }
  }
}
