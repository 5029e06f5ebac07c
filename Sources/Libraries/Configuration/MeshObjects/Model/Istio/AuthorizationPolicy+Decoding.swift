import Primitives

extension AuthorizationPolicy: FieldDecodable {
  init(_ fields: inout Fields) {
    target = PolicyTarget(&fields)
    action = fields.name("action") ?? .allow
    provider = fields.object("provider") { $0.string("name") ?? "" }
    rules = fields.list("rules")
    if rules.count > 512 { fields.error("rules", "at most 512 rules") }
  }

}

extension AuthorizationPolicy.Rule: FieldDecodable {
  init(_ fields: inout Fields) {
    let sources: [SourceItem] = fields.list("from")
    let operations: [OperationItem] = fields.list("to")
    from = sources.compactMap(\.source)
    to = operations.compactMap(\.operation)
    when = fields.list("when")
    if sources.count > 512 { fields.error("from", "at most 512 sources") }
    if fields.has("from") && sources.isEmpty && !fields.report.hasErrors {
      fields.error("from", "an empty list would match nothing", hint: "leave it out to match every source")
    }
    if fields.has("to") && operations.isEmpty && !fields.report.hasErrors {
      fields.error("to", "an empty list would match nothing", hint: "leave it out to match every operation")
    }
  }

  private struct SourceItem: FieldDecodable {
    let source: AuthorizationPolicy.Source?
    init(_ fields: inout Fields) { source = fields.required("source") }
  }
  private struct OperationItem: FieldDecodable {
    let operation: AuthorizationPolicy.Operation?
    init(_ fields: inout Fields) { operation = fields.required("operation") }
  }
}

extension AuthorizationPolicy.Values {
  init(_ fields: inout Fields, _ name: String, not: String) {
    any = fields.filledStrings(name)
    none = fields.filledStrings(not)
  }
}

extension AuthorizationPolicy.Source: FieldDecodable {
  init(_ fields: inout Fields) {
    principals = AuthorizationPolicy.Values(&fields, "principals", not: "notPrincipals")
    requestPrincipals = AuthorizationPolicy.Values(&fields, "requestPrincipals", not: "notRequestPrincipals")
    namespaces = AuthorizationPolicy.Values(&fields, "namespaces", not: "notNamespaces")
    serviceAccounts = AuthorizationPolicy.Values(&fields, "serviceAccounts", not: "notServiceAccounts")
    trustDomains = AuthorizationPolicy.Values(&fields, "trustDomains", not: "notTrustDomains")
    ipBlocks = AuthorizationPolicy.Values(&fields, "ipBlocks", not: "notIpBlocks")
    remoteIPBlocks = AuthorizationPolicy.Values(&fields, "remoteIpBlocks", not: "notRemoteIpBlocks")
    let all = [principals, requestPrincipals, namespaces, serviceAccounts, trustDomains, ipBlocks, remoteIPBlocks]
    if all.allSatisfy(\.isEmpty) && !fields.report.hasErrors { fields.error("", "a source needs at least one condition") }
    if !serviceAccounts.isEmpty && !(principals.isEmpty && namespaces.isEmpty) {
      fields.error("serviceAccounts", "Cannot set serviceAccounts with namespaces or principals")
    }
    for (name, list) in [("serviceAccounts", serviceAccounts.any), ("notServiceAccounts", serviceAccounts.none)] {
      fields.check(list, name, AuthorizationPolicy.problem(ofAccount:), maximum: 16)
    }
    for (name, list) in [("trustDomains", trustDomains.any), ("notTrustDomains", trustDomains.none)] {
      fields.check(list, name) { domain in
        domain.utf8.contains(ASCII.slash)
          ? "'\(domain.prefix(80))' has a '/': a trust domain has none" : PathTemplate.wildcardProblem(domain)
      }
    }
    for (name, list) in [
      ("ipBlocks", ipBlocks.any), ("notIpBlocks", ipBlocks.none), ("remoteIpBlocks", remoteIPBlocks.any),
      ("notRemoteIpBlocks", remoteIPBlocks.none),
    ] {
      for (index, block) in list.enumerated() where !AddressForm.isBlock(block) {
        fields.report.error((fields.path / name)[index], "'\(block.prefix(80))' is not an IP address or CIDR block")
      }
    }
  }
}

extension AuthorizationPolicy.Operation: FieldDecodable {
  init(_ fields: inout Fields) {
    hosts = AuthorizationPolicy.Values(&fields, "hosts", not: "notHosts")
    ports = AuthorizationPolicy.Values(&fields, "ports", not: "notPorts")
    methods = AuthorizationPolicy.Values(&fields, "methods", not: "notMethods")
    paths = AuthorizationPolicy.Values(&fields, "paths", not: "notPaths")
    if [hosts, ports, methods, paths].allSatisfy(\.isEmpty) && !fields.report.hasErrors {
      fields.error("", "an operation needs at least one condition")
    }
    for (name, list) in [("ports", ports.any), ("notPorts", ports.none)] {
      for (index, port) in list.enumerated() where AuthorizationPolicy.port(port) == nil {
        fields.report.error((fields.path / name)[index], "'\(port.prefix(40))' is not a port: port must be between 1-65535")
      }
    }
    for (name, list) in [("paths", paths.any), ("notPaths", paths.none)] {
      for (index, path) in list.enumerated() {
        if let problem = PathTemplate.problem(path) { fields.report.error((fields.path / name)[index], problem) }
      }
    }
  }
}

extension AuthorizationPolicy {
  static func port(_ text: String) -> UInt16? { UInt16(text).flatMap { $0 > 0 && !text.hasPrefix("+") ? $0 : nil } }

  /// Validates a service account: `namespace/account`, or a bare name in the policy's namespace. Wildcards are invalid.
  static func problem(ofAccount text: String) -> String? {
    let parts = text.split(separator: "/", omittingEmptySubsequences: false)
    if parts.count <= 2, !parts.contains(where: \.isEmpty), !text.utf8.contains(ASCII.asterisk), text.utf8.count <= 320 {
      return nil
    }
    return "'\(text.prefix(80))' is not 'namespace/account' or 'account'"
  }
}

/// Path templates of authorization rules: `{*}` is one segment, `{**}` any number, after which only text may follow.
enum PathTemplate {
  static func problem(_ path: String) -> String? {
    let isTemplate = path.contains("{*}") || path.contains("{**}")
    let trimmed = path.utf8.trimming { $0 == ASCII.slash }
    var hasAny = false
    for segment in trimmed.split(separator: ASCII.slash, omittingEmptySubsequences: false).map({
      String(decoding: $0, as: UTF8.self)
    }) {
      if segment == "{*}" || segment == "{**}" {
        if hasAny { return "'\(path.prefix(80))': {**} must be the last operator" }
        hasAny = segment == "{**}"
        continue
      }
      if segment.utf8.contains(where: { $0 == ASCII.leftBrace || $0 == ASCII.rightBrace }) {
        return "'\(path.prefix(80))': braces stand only in {*} and {**}, each a segment of its own"
      }
      if isTemplate, segment.isEmpty || !segment.utf8.allSatisfy(isLiteral) {
        return "'\(path.prefix(80))': '\(segment.prefix(40))' cannot be a segment of a path template"
      }
    }
    return nil
  }

  /// RFC 3986, `pchar`, without the asterisk.
  private static func isLiteral(_ byte: UInt8) -> Bool { NameForm.isAlphanumeric(byte) || literalMarks.contains(byte) }
  private static let literalMarks = Set("-._~%!$&'()+,;:@=".utf8)

  /// Validates a value that may have one `*`, at its start or end. Returns the problem or nil.
  static func wildcardProblem(_ value: String) -> String? {
    let stars = value.utf8.count { $0 == ASCII.asterisk }
    let isAtEnd = value.hasPrefix("*") || value.hasSuffix("*")
    let isValid = stars == 0 || (stars == 1 && isAtEnd)
    return isValid ? nil : "'\(value.prefix(80))': one '*' may stand at the start or the end"
  }
}

extension Fields {
  /// Reports what is wrong with items of a list.
  fileprivate mutating func check(
    _ list: [String], _ name: String, _ problem: (String) -> String?, maximum: Int = ConfigLimits.itemsMax
  ) {
    if list.count > maximum { error(name, "at most \(maximum) items") }
    for (index, item) in list.enumerated() where !item.isEmpty {
      if let problem = problem(item) { report.error((path / name)[index], problem) }
    }
  }
}

extension AuthorizationPolicy.Condition: FieldDecodable {
  init(_ fields: inout Fields) {
    key = fields.requiredString("key")
    values = AuthorizationPolicy.Values(&fields, "values", not: "notValues")
    if values.isEmpty && !key.isEmpty && !fields.report.hasErrors {
      fields.error("values", "at least one of values and notValues is required")
    }
    if !key.isEmpty, let problem = Self.problem(ofKey: key) { fields.error("key", problem) }
    for (name, list) in [("values", values.any), ("notValues", values.none)] {
      switch key {
      case "source.trustDomain": fields.check(list, name, PathTemplate.wildcardProblem)
      case "source.serviceAccount": fields.check(list, name, AuthorizationPolicy.problem(ofAccount:), maximum: 16)
      default: break
      }
    }
    if key == "destination.port" {
      for value in values.any + values.none where AuthorizationPolicy.port(value) == nil {
        fields.error("values", "'\(value.prefix(40))' is not a port: port must be between 1-65535")
      }
    }
    if ["source.ip", "remote.ip", "destination.ip"].contains(key) {
      for value in values.any + values.none where !AddressForm.isBlock(value) {
        fields.error("values", "'\(value.prefix(80))' is not an IP address or CIDR block")
      }
    }
  }

  static let plainKeys: Set<String> = [
    "source.ip", "remote.ip", "source.namespace", "source.serviceAccount", "source.principal", "source.trustDomain",
    "request.auth.principal", "request.auth.audiences", "request.auth.presenter", "destination.ip", "destination.port",
    "connection.sni",
  ]

  private static func problem(ofKey key: String) -> String? {
    if plainKeys.contains(key) { return nil }
    for prefix in ["request.headers", "request.auth.claims", "experimental.envoy.filters."] where key.hasPrefix(prefix) {
      let name = key.utf8.firstIndex(of: ASCII.leftBracket).map { key[$0...].dropFirst().dropLast() } ?? ""
      return key.hasSuffix("]") && !name.isEmpty ? nil : "'\(key.prefix(80))' needs a name in brackets"
    }
    switch key {
    case "destination.namespace": return "the policy's own namespace says that: leave \(key) out"
    case "destination.name", "destination.user": return "\(key) is of an older version: use the selector"
    default: break
    }
    if key.hasPrefix("destination.labels") { return "the selector says that: leave \(key.prefix(80)) out" }
    return "unknown attribute '\(key.prefix(80))'"
  }
}
