import Primitives

/// Finds the values of an AuthorizationPolicy that no call can have. Istio accepts them, and a DENY rule with one denies nobody.
enum UnmatchableValues {
  /// The reason why a value never matches, and a suggested fix.
  private typealias Mistake = (reason: String, hint: String)

  static func check(_ policy: AuthorizationPolicy, namespace: String, into report: inout Report) {
    let lists: [AuthorizationPolicy.ValueList] = policy.valueLists
    var count: Int = 0
    // The refusals come first, so that the limit cannot hide them.
    for list in lists.filter(policy.keepsOut) + lists.filter({ !policy.keepsOut(by: $0) }) {
      for (index, value) in list.values.enumerated() where !value.isEmpty && value != "*" {
        guard let mistake = mistake(in: value, of: list.attribute, namespace: namespace) else { continue }
        let reason: String = "'\(value.prefix(120))' never matches: \(mistake.reason)"
        if policy.keepsOut(by: list) {
          report.refuseNew(list.path[index], reason, hint: mistake.hint, code: Finding.Code.neverMatches)
        } else {
          report.warning(list.path[index], reason, hint: mistake.hint, code: Finding.Code.neverMatches)
        }
        count += 1
        if count == ConfigLimits.unmatchableValuesMax { return }
      }
    }
  }

  private static func mistake(in value: String, of attribute: AuthorizationPolicy.ValueList.Attribute, namespace: String)
    -> Mistake?
  {
    switch attribute {
    case .principal: return list(value) ?? principal(value, namespace: namespace)
    case .requestPrincipal:
      guard !value.contains("/"), !value.hasPrefix("*"), !value.hasSuffix("*") else { return bothEnds(value) }
      return ("a request principal is the token's issuer and subject", "write 'ISSUER/\(value.prefix(120))'")
    case .namespace: return list(value) ?? self.namespace(value)
    case .serviceAccount:
      if let parts = kubernetesUser(value) { return ("an account is NAMESPACE/ACCOUNT", write(parts.joined(separator: "/"))) }
      return list(value) ?? lowerCase(value)
    case .trustDomain:
      guard value.contains("/") else { return list(value) ?? wildcard(value) ?? lowerCase(value) }
      return ("a trust domain has no scheme and no path", write(withoutScheme(value).prefix { $0 != "/" }))
    case .host, .serverName: return list(value) ?? host(value, hasPort: attribute == .host)
    case .method:
      if ["ALL", "ANY"].contains(value.uppercased()) { return ("it is no method", write("*")) }
      if let mistake = list(value) ?? wildcard(value) { return mistake }
      return value == value.uppercased() ? nil : ("methods are in upper case", write(value.uppercased()))
    case .path, .target: return path(value, hasQuery: attribute == .target)
    case .text: return value == "*/*" ? nil : bothEnds(value)
    // Checking ports needs the workloads; `ServicePortValues` does that.
    case .port: return nil
    }
  }

  // MARK: Forms of all values

  private static func write(_ value: some StringProtocol) -> String { "write '\(value.prefix(300))'" }

  private static func list(_ value: String) -> Mistake? {
    let items: [Substring] = value.split { $0 == "," || $0 == "|" || $0.isWhitespace }
    if items == [value[...]] { return nil }
    return ("each value is an item of the list, without spaces", "write [\(items.joined(separator: ", ").prefix(300))]")
  }

  private static func lowerCase(_ value: String) -> Mistake? {
    value == value.lowercased() ? nil : ("such names are in lower case", write(value.lowercased()))
  }

  private static func wildcard(_ value: String, hint: String = "write one '*', at the start or the end") -> Mistake? {
    PathTemplate.wildcardProblem(value) == nil ? nil : (starReason, hint)
  }

  /// Reports a value with `*` at both ends, for attributes whose values may contain a literal `*`.
  private static func bothEnds(_ value: String) -> Mistake? {
    value.hasPrefix("*") && value.hasSuffix("*") ? wildcard(value) : nil
  }

  private static let starReason: String = "only one '*' is a wildcard, and only at the start or the end"

  private static func withoutScheme(_ value: String) -> Substring {
    value.firstRange(of: "://").map { value[$0.upperBound...] } ?? value[...]
  }

  /// The namespace and account of `system:serviceaccount:NAMESPACE:ACCOUNT`.
  private static func kubernetesUser(_ value: String) -> [String]? {
    let parts: [String] = value.split(separator: ":").map(String.init)
    return parts.count == 4 && parts[0] == "system" ? Array(parts[2...]) : nil
  }

  // MARK: Identities

  /// Checks that a principal has the form `TRUST-DOMAIN/ns/NAMESPACE/sa/ACCOUNT`, or is a prefix or suffix pattern for one.
  /// For the usual wrong forms, guesses the principal that was meant.
  private static func principal(_ value: String, namespace: String) -> Mistake? {
    if value.lowercased().hasPrefix("spiffe:") {
      let rest: Substring = value.dropFirst("spiffe:".count).drop { $0 == "/" }
      return ("principals are written without spiffe://", write(rest))
    }
    let parts: [String] = value.split(separator: "/", omittingEmptySubsequences: false).map(String.init)
    // A wildcard trust domain is expanded to the mesh's trust domain and its aliases.
    let hasWideDomain: Bool = parts.count > 1 && parts[0].hasPrefix("*") && parts[0] != "*"
    let checked: String = hasWideDomain ? String(value.dropFirst()) : value
    let wildcardHint: String = "write one '*', at the start or the end, or use namespaces or serviceAccounts"
    if let mistake = wildcard(checked, hint: wildcardHint) { return mistake }
    if value.hasPrefix("*") { return nil }
    let isPrefix: Bool = value.hasSuffix("*")
    // `DOMAIN/ns/NAMESPACE…` must go on with `/sa/ACCOUNT`, unless a `*` ends it earlier.
    if parts.count > 2, parts[1] == "ns" {
      let isWhole: Bool = parts.count == 5 && parts[3] == "sa" && !parts.contains("")
      var endsBeforeAccount: Bool { parts.count == 3 || (parts.count == 4 && "sa".hasPrefix(parts[3].dropLast())) }
      if isWhole || (isPrefix && endsBeforeAccount) { return lowerCase(value) }
      return form(parts[0], parts[2], parts.count > 3 && parts.last != "sa" ? parts[parts.count - 1] : "*")
    }
    if let user = kubernetesUser(value) { return form(nil, user[0], user[1]) }
    // `ns/NAMESPACE…` or `/ns/NAMESPACE…` lacks the trust domain.
    if let start = parts.firstIndex(of: "ns"), start == 0 || parts[0].isEmpty, parts.count > start + 1 {
      return form(nil, parts[start + 1], parts.count > start + 2 ? parts[parts.count - 1] : "*")
    }
    if isPrefix && parts.count <= 2 { return nil }
    if parts.count == 1 { return form(nil, namespace, value) }
    // Identities in other trust domains, and node identities in this one, use other SPIFFE path formats.
    if parts[0] == "cluster.local" {
      if parts[1] == "node" { return nil }
      let namesNamespace: Bool = parts.count > 2 && parts[1] != "sa"
      return form(nil, namesNamespace ? parts[1] : namespace, parts[parts.count - 1])
    }
    // `NAMESPACE/ACCOUNT`, which differs from a foreign identity in that its first part is no domain.
    return parts.count == 2 && !parts[0].contains(".") ? form(nil, parts[0], parts[1]) : nil
  }

  /// The mistake of a malformed principal, with a hint that assembles the right one from these parts.
  private static func form(_ domain: String?, _ namespace: String, _ account: String) -> Mistake {
    let accountPattern: String = account.isEmpty ? "*" : account
    let path: String = namespace.hasSuffix("*") ? namespace : "\(namespace)/sa/\(accountPattern)"
    return ("a principal is TRUST-DOMAIN/ns/NAMESPACE/sa/ACCOUNT", write("\(domain ?? "cluster.local")/ns/\(path)"))
  }

  private static func namespace(_ value: String) -> Mistake? {
    if value.utf8.allSatisfy({ NameForm.isAlphanumeric($0) || $0 == ASCII.hyphen || $0 == ASCII.asterisk }) {
      return lowerCase(value)
    }
    let parts: [Substring] = value.split(separator: "/")
    let meant: Substring? = parts.firstIndex(of: "ns").flatMap { parts.dropFirst($0 + 1).first }
    return (
      "it is not the name of a namespace", meant.map { write($0) } ?? "write only lower-case letters, digits, '-' and '*'"
    )
  }

  // MARK: Requests

  private static func host(_ value: String, hasPort: Bool) -> Mistake? {
    if value.contains("/") { return ("a host has no scheme and no path", write(withoutScheme(value).prefix { $0 != "/" })) }
    if !hasPort, value.contains(":") { return ("a server name has no port", write(value.prefix { $0 != ":" })) }
    if hasPort, value.hasSuffix(".") { return ("hosts are compared without their final dot", write(value.dropLast())) }
    if value.hasPrefix(".") { return ("a host does not begin with a dot", write("*" + value)) }
    return wildcard(hasPort && value.hasPrefix("*") && value.hasSuffix(":*") ? String(value.dropLast()) : value)
  }

  private static func path(_ value: String, hasQuery: Bool) -> Mistake? {
    if !value.hasPrefix("/"), !value.hasPrefix("*"), value.contains("://") {
      let rest: Substring = withoutScheme(value).drop { $0 != "/" }
      return ("a path has no scheme and no host", write(rest.isEmpty ? "/" : rest))
    }
    if value.hasPrefix("^") { return ("paths are no regular expressions", "write the path, with '*' at its start or end") }
    if let first = value.first, !"/*{".contains(first) { return ("a path begins with '/'", write("/" + value)) }
    if let end = value.firstIndex(where: { $0 == "#" || ($0 == "?" && !hasQuery) }) {
      let hint: String = value[end] == "?" ? ", or match the query by the condition request.headers[:path]" : ""
      return ("a path is compared without its query and fragment", write(value[..<end]) + hint)
    }
    if !value.utf8.allSatisfy({ (ASCII.exclamationMark...ASCII.tilde).contains($0) }) {
      let escaped: [String] = value.utf8.map { byte in
        if (ASCII.exclamationMark...ASCII.tilde).contains(byte) { return String(UnicodeScalar(byte)) }
        return (byte < 0x10 ? "%0" : "%") + String(byte, radix: 16, uppercase: true)
      }
      return ("a path is compared with its escapes", write(escaped.joined()))
    }
    if hasQuery || value.contains("{") { return bothEnds(value) }
    let segments: [Substring] = value.split(separator: "/", omittingEmptySubsequences: false)
    // For the hint, rewrite the globs and `:name` parameters of other routers as a path template.
    let template: [Substring] = segments.enumerated().map { index, segment in
      if segment == "**" || (segment == "*" && index == segments.count - 1) { return "{**}" }
      if segment == "*" && index > 0 { return "{*}" }
      let isNamedParameter: Bool = segment.hasPrefix(":") && segment.count > 1
      return isNamedParameter ? "{*}" : segment
    }
    let hint: String = write(template.joined(separator: "/"))
    if segments.contains(where: { $0.hasPrefix(":") && $0.count > 1 }) { return ("paths have no named parameters", hint) }
    let hasStarInsideSegment: Bool = template.contains { $0.contains("*") && !$0.hasPrefix("{") }
    return hasStarInsideSegment ? wildcard(value) : wildcard(value, hint: hint)
  }
}

extension ConfigLimits {
  /// The most values reported for one policy, since a generated policy repeats the same mistake in each value.
  static let unmatchableValuesMax: Int = 16
}
