import Primitives

@testable import MeshObjects

/// AuthorizationPolicies read word by word as Istio's pages describe them, from the decoded objects and a call in plain texts. It knows
/// nothing of how they are compiled, and takes its time.
struct NaivePolicies {
  struct Written {
    var namespace: String
    var spec: AuthorizationPolicy
  }

  /// A call to the workload, whose namespace is `default`.
  struct Call {
    /// Without scheme; nil: nobody has proved who he is.
    var principal: String?
    var source: String
    var remote: String
    var destination: String
    var port: UInt16
    var serverName: String?
    /// nil of a connection.
    var request: Request?

    struct Request {
      var method: String
      var path: String
      var query: String
      var host: String
      var fields: [(name: String, value: String)]
      /// Of the token, where there is one.
      var claims: [String: JSONValue]?
    }
  }

  let policies: [Written]
  let labels: [String: String]
  /// The mesh's own trust domain and its aliases.
  let trustDomains: [String]
  static let rootNamespace = "istio-system"

  /// - Parameter service: that is called, of the workload's namespace.
  func allows(_ call: Call, to service: String) -> Bool {
    // Of the drawn paths, only those with two slashes have a second reading.
    var merged = call
    merged.request?.path.replace("//", with: "/")
    return allowsAsRead(call, to: service) && allowsAsRead(merged, to: service)
  }

  private func allowsAsRead(_ call: Call, to service: String) -> Bool {
    let own = policies.filter { selects($0) }
    let ofService = policies.filter { concerns($0, service) }
    if (own + ofService).contains(where: { $0.spec.action == .deny && matches($0, call) }) { return false }
    return [own, ofService].allSatisfy { some in
      let allowing = some.filter { $0.spec.action == .allow }
      return allowing.isEmpty || allowing.contains { matches($0, call) }
    }
  }

  // MARK: For whom a policy is

  private func selects(_ policy: Written) -> Bool {
    guard policy.spec.target.references.isEmpty, ["default", Self.rootNamespace].contains(policy.namespace) else {
      return false
    }
    return (policy.spec.target.matchLabels ?? [:]).allSatisfy { labels[$0.key] == $0.value }
  }

  private func concerns(_ policy: Written, _ service: String) -> Bool {
    policy.spec.target.references.contains { reference in
      switch reference.kind {
      case "Service": reference.name == service && policy.namespace == "default"
      case "GatewayClass": reference.name == "istio-waypoint" && policy.namespace == Self.rootNamespace
      default: false
      }
    }
  }

  // MARK: Rules

  private func matches(_ policy: Written, _ call: Call) -> Bool {
    policy.spec.rules.contains { rule in
      let isDenying = policy.spec.action == .deny
      if call.request == nil, !isDenying, Self.asksForRequest(rule) { return false }
      let reading = Reading(call: call, isDenying: isDenying, namespace: policy.namespace, trustDomains: trustDomains)
      return (rule.from.isEmpty || rule.from.contains(where: reading.matches))
        && (rule.to.isEmpty || rule.to.contains(where: reading.matches)) && rule.when.allSatisfy(reading.matches)
    }
  }

  private static func asksForRequest(_ rule: AuthorizationPolicy.Rule) -> Bool {
    rule.from.contains { !$0.requestPrincipals.isEmpty }
      || rule.to.contains { !$0.hosts.isEmpty || !$0.methods.isEmpty || !$0.paths.isEmpty }
      || rule.when.contains { $0.key.hasPrefix("request.") }
  }

  /// One rule's view of a call.
  private struct Reading {
    let call: Call
    let isDenying: Bool
    let namespace: String
    let trustDomains: [String]

    func matches(_ source: AuthorizationPolicy.Source) -> Bool {
      holds(source.principals, principals, form) && holds(source.namespaces, of(2), glob)
        && holds(source.serviceAccounts, accounts) { ($0.contains("/") ? $0 : "\(namespace)/\($0)") == $1 }
        && holds(source.trustDomains, of(0), domain) && holds(source.ipBlocks, [call.source], contains)
        && holds(source.remoteIPBlocks, [call.remote], contains)
        && (call.request == nil || holds(source.requestPrincipals, requestPrincipal, form))
    }

    func matches(_ operation: AuthorizationPolicy.Operation) -> Bool {
      guard holds(operation.ports, [String(call.port)], ==) else { return false }
      guard let request = call.request else { return true }
      func name(_ host: String) -> String { String(host.lowercased().prefix { $0 != ":" }) }
      let lower = request.path.lowercased()
      let lenient = [lower, lower.hasSuffix("/") ? String(lower.dropLast()) : lower + "/"]
      return holds(operation.methods, [request.method], form)
        && holds(
          operation.hosts, admits: { form($0.lowercased(), host(request)) }, keepsOut: { form(name($0), name(host(request))) })
        && holds(
          operation.paths, admits: { path($0, request.path) }, keepsOut: { value in lenient.contains { path(value, $0) } })
    }

    private func holds(_ values: AuthorizationPolicy.Values, admits: (String) -> Bool, keepsOut: (String) -> Bool) -> Bool {
      (values.any.isEmpty || values.any.contains { isDenying ? keepsOut($0) : admits($0) })
        && !values.none.contains { isDenying ? admits($0) : keepsOut($0) }
    }

    func matches(_ condition: AuthorizationPolicy.Condition) -> Bool {
      let values = condition.values
      switch condition.key {
      case "source.ip": return holds(values, [call.source], contains)
      case "remote.ip": return holds(values, [call.remote], contains)
      case "source.namespace": return holds(values, of(2), glob)
      case "source.principal": return holds(values, principals, form)
      case "destination.ip": return holds(values, [call.destination], contains)
      case "destination.port": return holds(values, [String(call.port)], ==)
      case "connection.sni":
        return holds(values, call.serverName.map { [$0.lowercased()] } ?? []) { form($0.lowercased(), $1) }
      default: break
      }
      // What a connection does not have is left out of rules that deny.
      guard let request = call.request else { return true }
      switch condition.key {
      case "request.auth.principal": return holds(values, requestPrincipal, form)
      case "request.auth.audiences": return holds(values, texts(request.claims?["aud"]), form)
      case "request.auth.presenter": return holds(values, texts(request.claims?["azp"]), form)
      case "request.auth.claims[groups]": return holds(values, texts(request.claims?["groups"]), form)
      case "request.auth.claims[scope]":
        let items = texts(request.claims?["scope"]).flatMap { $0.split(separator: " ").map(String.init) }
        return holds(values, items, form)
      case "request.auth.claims[a][b]": return holds(values, texts(request.claims?["a"]?["b"]), form)
      default: return field(values, String(condition.key.dropFirst("request.headers[".count).dropLast()), request)
      }
    }

    // MARK: Values of the call

    private func of(_ part: Int) -> [String] { call.principal.map { [String($0.split(separator: "/")[part])] } ?? [] }
    private var accounts: [String] {
      call.principal.map { name in
        let parts = name.split(separator: "/")
        return ["\(parts[2])/\(parts[4])"]
      } ?? []
    }

    /// What one name of the own trust domain may do, each of them may.
    private var principals: [String] {
      guard let principal = call.principal else { return [] }
      let parts = principal.split(separator: "/", maxSplits: 1).map(String.init)
      return trustDomains.contains(parts[0]) ? trustDomains.map { "\($0)/\(parts[1])" } : [principal]
    }

    private var requestPrincipal: [String] {
      guard let claims = call.request?.claims else { return [] }
      return ["\(claims["iss"]?.string ?? "")/\(claims["sub"]?.string ?? "")"]
    }

    /// Without the dot at the end of the name.
    private func host(_ request: Call.Request) -> String {
      let parts = request.host.lowercased().split(separator: ":", maxSplits: 1).map(String.init)
      let name = parts[0].hasSuffix(".") ? String(parts[0].dropLast()) : parts[0]
      return ([name] + parts.dropFirst()).joined(separator: ":")
    }

    private func texts(_ claim: JSONValue?) -> [String] {
      if case .number(let text)? = claim { return [text] }
      return claim?.string.map { [$0] } ?? claim?.array?.compactMap(\.string) ?? []
    }

    /// Sent several times, a field counts as one list; where that keeps a call out, each item of it counts, too.
    private func field(_ values: AuthorizationPolicy.Values, _ name: String, _ request: Call.Request) -> Bool {
      let sent = request.fields.filter { $0.name.lowercased() == name.lowercased() }.map(\.value)
      let whole = sent.isEmpty ? [] : [sent.joined(separator: ",")]
      let items = sent.flatMap { $0.split(separator: ",", omittingEmptySubsequences: false).map { $0.filter { $0 != " " } } }
      let each = whole + sent + items
      func has(_ list: [String], _ actual: [String]) -> Bool { list.contains { value in actual.contains { form(value, $0) } } }
      return (values.any.isEmpty || has(values.any, isDenying ? each : whole)) && !has(values.none, isDenying ? whole : each)
    }

    // MARK: Forms of values

    private func holds(_ values: AuthorizationPolicy.Values, _ actual: [String], _ matches: (String, String) -> Bool) -> Bool {
      func has(_ list: [String]) -> Bool { list.contains { value in actual.contains { matches(value, $0) } } }
      return (values.any.isEmpty || has(values.any)) && !has(values.none)
    }

    private func form(_ value: String, _ actual: String) -> Bool {
      if value == "*" { return true }
      if value.hasPrefix("*") { return actual.hasSuffix(value.dropFirst()) }
      return value.hasSuffix("*") ? actual.hasPrefix(value.dropLast()) : actual == value
    }

    private func domain(_ value: String, _ actual: String) -> Bool {
      trustDomains.contains(value) ? trustDomains.contains(actual) : form(value, actual)
    }

    private func glob(_ pattern: String, _ text: String) -> Bool {
      guard let first = pattern.first else { return text.isEmpty }
      if first != "*" { return text.first == first && glob(String(pattern.dropFirst()), String(text.dropFirst())) }
      return (0...text.count).contains { glob(String(pattern.dropFirst()), String(text.dropFirst($0))) }
    }

    /// `{*}` is one segment, `{**}` any text.
    private func path(_ pattern: String, _ text: String) -> Bool {
      guard pattern.contains("{*") else { return form(pattern, text) }
      if pattern.hasPrefix("{**}") {
        let rest = pattern.dropFirst(4)
        return (0...text.count).contains { path(String(rest), String(text.dropFirst($0))) || rest == text.dropFirst($0) }
      }
      if pattern.hasPrefix("{*}") {
        let segment = text.prefix { $0 != "/" }
        return !segment.isEmpty && rest(String(pattern.dropFirst(3)), String(text.dropFirst(segment.count)))
      }
      guard let first = pattern.first, text.first == first else { return false }
      return rest(String(pattern.dropFirst()), String(text.dropFirst()))
    }
    private func rest(_ pattern: String, _ text: String) -> Bool {
      pattern.contains("{*") ? path(pattern, text) : pattern == text
    }

    private func contains(_ block: String, _ address: String) -> Bool {
      func bits(_ text: Substring) -> String {
        text.split(separator: ".").map { part in
          let digits = String(Int(part) ?? 0, radix: 2)
          return String(repeating: "0", count: 8 - digits.count) + digits
        }.joined()
      }
      let parts = block.split(separator: "/")
      return bits(address[...]).hasPrefix(bits(parts[0]).prefix(parts.count == 2 ? Int(parts[1]) ?? 32 : 32))
    }
  }
}
