import Primitives
import SnapshotModel

/// Authorization rules as the RBAC policies of Envoy and gRPC.
///
/// A condition that the client cannot evaluate never holds in a rule that allows, and always in one that denies.
struct RBACRules {
  enum Enforcer { case sidecar, gateway, grpcServer }

  let enforcer: Enforcer
  /// The destination IP address of calls; nil if there is no single one.
  let address: [UInt8]?
  let port: UInt16
  /// Whether a match lets the call pass.
  let allows: Bool
  let translation: Translation

  /// RE2's `.` does not match bytes that are not UTF-8. gRPC has none in metadata, and Go has no `\C`.
  private var anyText: String { enforcer == .grpcServer ? "(?s:.*)" : #"\C*"# }

  func message(_ rules: AuthorizationRules) -> V3.RBAC {
    var policies: [String: V3.Policy] = [:]
    for (index, rule) in rules.rules.enumerated() {
      let name = "\(rule.origin)"
      policies[policies[name] == nil ? name : "\(name)-\(index)"] = policy(rule)
    }
    return V3.RBAC {
      $0.action = allows ? .allow : .deny
      $0.policies = policies
    }
  }

  private func policy(_ rule: AuthorizationRule) -> V3.Policy {
    func allOf(_ tests: [AttributeTest]) -> V3.Principal { .allOf(tests.map { principal($0, of: rule) }) }
    func anyOf(_ alternatives: [[AttributeTest]]) -> V3.Principal {
      alternatives.isEmpty ? .always : .anyOf(alternatives.map(allOf))
    }
    // Only permissions can look at the server name.
    func isPermission(_ test: AttributeTest) -> Bool { test.attribute == .serverName && enforcer == .gateway }
    let permissions = [V3.Permission { $0.any = true }] + rule.conditions.filter(isPermission).flatMap(serverNames)
    var policy = V3.Policy()
    policy.permissions = [V3.Permission { $0.andRules.rules = permissions }]
    policy.principals = [
      .allOf([anyOf(rule.sources), anyOf(rule.operations), allOf(rule.conditions.filter { !isPermission($0) })])
    ]
    return policy
  }

  private func serverNames(_ test: AttributeTest) -> [V3.Permission] {
    func anyOf(_ values: [ValueMatch]) -> V3.Permission {
      // Without a server name Envoy compares the empty string.
      let names = values.map { $0 == .present ? ".+" : $0.regex(anyText: anyText) }
      return V3.Permission { $0.requestedServerName = V3.StringMatcher(matching: "(?i)" + names.joined(separator: "|")) }
    }
    let excluded = test.none.isEmpty ? [] : [V3.Permission { $0.notRule = anyOf(test.none) }]
    return (test.any.isEmpty ? [] : [anyOf(test.any)]) + excluded
  }

  private func principal(_ test: AttributeTest, of rule: AuthorizationRule) -> V3.Principal {
    // Match the items of a comma-separated header only where a match leads to a denial, so that a list cannot gain access.
    let wanted = test.any.compactMap { principal(test.attribute, $0, inLists: !allows) }
    let excluded = test.none.compactMap { principal(test.attribute, $0, inLists: allows) }
    guard wanted.count == test.any.count, excluded.count == test.none.count else {
      translation.note("\(rule.origin): the client cannot evaluate a condition, which counts as \(allows ? "not met" : "met")")
      return .constant(!allows)
    }
    var conditions: [V3.Principal] = []
    if !wanted.isEmpty { conditions.append(.anyOf(wanted)) }
    if !excluded.isEmpty { conditions.append(V3.Principal.anyOf(excluded).negated) }
    return .allOf(conditions)
  }

  /// Translates one condition; nil if the client cannot evaluate it.
  ///
  /// - Parameter inLists: a header also matches when one of its comma-separated items does.
  private func principal(_ attribute: CallAttribute, _ value: ValueMatch, inLists: Bool) -> V3.Principal? {
    switch attribute {
    case .principal: return peer(value.regex(anyText: ".*"))
    case .trustDomain: return peer("\(value.regex(anyText: "[^/]*"))/.*")
    case .namespace: return peer("[^/]+/ns/\(value.regex(anyText: "[^/]*"))/sa/[^/]+")
    case .serviceAccount:
      guard case .exact(let name) = value else { return nil }
      return peer("[^/]+/ns/\(Pattern.quoted(name.decoded.replacing("/", with: "/sa/", maxReplacements: 1)))")
    case .sourceAddress, .remoteAddress, .destinationAddress:
      guard case .block(let block) = value else { return nil }
      return principal(attribute, in: block)
    case .destinationPort: return .constant(value.covers(port: port))
    // Between workloads, SNI carries a mesh-internal name that policies must not match.
    case .serverName: return .constant(false)
    case .host: return header(":authority", V3.StringMatcher(matching: "(?i)" + value.regex(anyText: anyText)))
    case .method: return header(":method", matcher(value))
    case .target: return header(":path", matcher(value))
    case .path: return V3.Principal { $0.urlPath.path = matcher(value) }
    case .header(let name): return header(name.decoded, value, inLists: inLists)
    case .requestPrincipal: return requestPrincipal(value)
    case .audiences: return claim(["aud"], value)
    case .presenter: return claim(["azp"], value)
    case .claim(let path): return claim(path, value, or: value)
    }
  }

  private func matcher(_ value: ValueMatch) -> V3.StringMatcher { value.matcher(anyText: anyText) }

  /// Clients of a gateway have no identity of the mesh, whatever their certificates say.
  private func peer(_ regex: String) -> V3.Principal {
    if enforcer == .gateway { return .constant(false) }
    return V3.Principal { $0.authenticated.principalName = V3.StringMatcher(matching: "spiffe://\(regex)") }
  }

  private func principal(_ attribute: CallAttribute, in block: AddressBlock) -> V3.Principal? {
    if attribute == .destinationAddress { return address.map { .constant(block.contains($0)) } }
    var range = V3.CidrRange()
    range.addressPrefix = String(block.description.prefix { $0 != "/" })
    range.prefixLen = block.bits
    if enforcer == .gateway, attribute == .remoteAddress { return V3.Principal { $0.remoteIp = range } }
    // Only this deprecated field has the address of a PROXY header.
    if enforcer == .gateway, translation.snapshot.settings.proxy.expectsProxyProtocol {
      return V3.Principal { $0.sourceIp = range }
    }
    if attribute == .remoteAddress, (translation.snapshot.settings.proxy.trustedProxies ?? 0) > 0 { return nil }
    return V3.Principal { $0.directRemoteIp = range }
  }

  private func header(_ name: String, _ value: V3.StringMatcher?) -> V3.Principal {
    V3.Principal { $0.header = V3.HeaderMatcher(name, value: value) }
  }

  private func header(_ name: String, _ value: ValueMatch, inLists: Bool) -> V3.Principal? {
    if enforcer == .grpcServer, name.hasPrefix("grpc-") || name.hasSuffix("-bin") || name == "te" { return nil }
    if value == .present { return header(name, nil) }
    guard inLists else { return header(name, matcher(value)) }
    return header(name, V3.StringMatcher(matching: "(\(anyText),[ \t]*)?\(value.regex(anyText: anyText))([ \t]*,\(anyText))?"))
  }

  /// A gRPC server verifies no tokens, so its calls have no claims.
  private func claim(_ path: [String], _ value: ValueMatch, or scalar: ValueMatch? = nil) -> V3.Principal {
    if enforcer == .grpcServer { return .constant(false) }
    return V3.Principal { $0.sourcedMetadata.metadataMatcher = TokenFilter.claim(path, matcher(value), or: scalar) }
  }

  /// Matches `issuer/subject`. Either part may have slashes itself, so the value is tried with a split at each of its slashes.
  private func requestPrincipal(_ value: ValueMatch) -> V3.Principal? {
    func token(_ issuer: ValueMatch, _ subject: ValueMatch) -> V3.Principal {
      .allOf([claim(["iss"], issuer), claim(["sub"], subject)])
    }
    func halves(_ text: [UInt8]) -> [([UInt8], [UInt8])] {
      text.indices.filter { text[$0] == UInt8(ascii: "/") }.map { (Array(text[..<$0]), Array(text[($0 + 1)...])) }
    }
    switch value {
    case .present: return token(.present, .present)
    case .exact(let text): return .anyOf(halves(text).map { token(.exact($0), .exact($1)) })
    case .prefix(let text): return .anyOf([token(value, .present)] + halves(text).map { token(.exact($0), .prefix($1)) })
    case .suffix(let text): return .anyOf([token(.present, value)] + halves(text).map { token(.suffix($0), .exact($1)) })
    case .parts, .template, .block, .ports: return nil
    }
  }
}

extension V3.Principal {
  fileprivate static var always: Self { Self { $0.any = true } }
  fileprivate static func constant(_ holds: Bool) -> Self { holds ? always : always.negated }
  fileprivate var negated: Self { Self { $0.notId = self } }

  fileprivate static func allOf(_ all: [Self]) -> Self { all.count > 1 ? Self { $0.andIds.ids = all } : all.first ?? always }
  fileprivate static func anyOf(_ all: [Self]) -> Self {
    all.count > 1 ? Self { $0.orIds.ids = all } : all.first ?? constant(false)
  }
}

extension ValueMatch {
  func matcher(anyText: String = ".*") -> V3.StringMatcher {
    switch self {
    case .exact(let text): V3.StringMatcher(equalTo: text.decoded)
    case .prefix(let text) where !text.isEmpty: V3.StringMatcher { $0.prefix = text.decoded }
    case .suffix(let text) where !text.isEmpty: V3.StringMatcher { $0.suffix = text.decoded }
    default: V3.StringMatcher(matching: regex(anyText: anyText))
    }
  }

  /// - Parameter anyText: the expression for a wildcard.
  fileprivate func regex(anyText: String) -> String {
    func quoted(_ text: [UInt8]) -> String { Pattern.quoted(text.decoded) }
    switch self {
    case .exact(let text): return quoted(text)
    case .prefix(let text): return quoted(text) + anyText
    case .suffix(let text): return anyText + quoted(text)
    case .present: return anyText
    case .parts(let parts): return parts.map(quoted).joined(separator: anyText)
    case .template(let template):
      let start = template.parts.map { part -> String in if case .text(let text) = part { quoted(text) } else { "[^/]+" } }
      return start.joined() + (template.tail.map { anyText + quoted($0) } ?? "")
    case .block, .ports: return #"[^\s\S]"#
    }
  }
}
