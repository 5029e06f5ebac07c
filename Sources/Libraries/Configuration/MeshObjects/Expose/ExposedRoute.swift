import Primitives

/// Writes and updates the rules of an exposed host's route.
struct ExposedRoute {
  typealias Obstacle = ExposureUpdate.Obstacle

  private struct Backend: Hashable {
    /// `NAME.NAMESPACE` for a Service.
    let service: String
    let port: Int?

    init(_ node: YAMLNode, in namespace: String) {
      let tree = DocumentTree(node)
      let name = tree["name"].text ?? ""
      service = (tree["kind"].text ?? "Service") == "Service" ? "\(name).\(tree["namespace"].text ?? namespace)" : name
      port = tree["port"].number
    }
  }

  private static let pathPrefix: String = "path-"
  private static let hstsHeader: String = "strict-transport-security"
  /// The HSTS header value: one year, without `includeSubDomains`, since subdomains may be served elsewhere.
  private static let hstsValue: String = "max-age=31536000"

  private let exposure: Exposure

  init(_ exposure: Exposure) { self.exposure = exposure }

  // MARK: Reading

  /// The rules of an HTTPRoute or VirtualService, excluding Istio's redirect to HTTPS.
  static func rules(of route: YAMLNode) -> [YAMLNode] {
    route.nodes(at: ["spec", "rules"]) + route.nodes(at: ["spec", "http"]).filter { !isRedirect($0) }
  }

  /// Whether a rule of a VirtualService is the one that sends a whole port to HTTPS.
  static func isRedirect(_ rule: YAMLNode) -> Bool {
    let tree = DocumentTree(rule)
    return tree["redirect"]["scheme"].text == "https" && tree["match"].items.flatMap(\.entries).map(\.key) == ["port"]
  }

  /// Returns the rule's path prefix, or nil if the rule was not created by `--path`.
  static func path(of rule: YAMLNode) -> String? {
    guard DocumentTree(rule)["name"].text?.hasPrefix(pathPrefix) == true else { return nil }
    return DocumentTree((rule.nodes(at: ["matches", "path", "value"]) + rule.nodes(at: ["match", "uri", "exact"])).first).text
  }

  static func backends(of rule: YAMLNode) -> [YAMLNode] {
    rule.nodes(at: ["backendRefs"]) + rule.nodes(at: ["route", "destination"])
  }

  static func redirectHost(of rule: YAMLNode) -> String? {
    let found: [YAMLNode] =
      rule.nodes(at: ["filters", "requestRedirect", "hostname"]) + rule.nodes(at: ["redirect", "authority"])
    return DocumentTree(found.first).text
  }

  static func hasHSTS(_ rule: YAMLNode) -> Bool {
    !rule.nodes(at: ["headers", "response", "set", hstsHeader]).isEmpty
      || rule.nodes(at: ["filters", "responseHeaderModifier", "set"]).contains(where: isHSTS)
  }

  private static func isHSTS(_ header: YAMLNode) -> Bool { DocumentTree(header)["name"].text?.lowercased() == hstsHeader }

  // MARK: New rules

  var backend: YAMLNode {
    let name: YAMLNode = .text(exposure.backendHost)
    let port: YAMLNode = .number(Int(exposure.port))
    let kind: [(String, YAMLNode)] = [("group", .text(ObjectKind.gateway.group)), ("kind", .text("Hostname"))]
    return .map((exposure.kind == .service ? [] : kind) + [("name", name), ("port", port)])
  }

  var firstRule: YAMLNode { withOptions(rule) }

  private var rule: YAMLNode {
    if exposure.kind == .redirect { return redirect }
    let action: (String, YAMLNode) = ("backendRefs", .list([backend]))
    guard let path = exposure.path else { return .map([action]) }
    let name: String = Self.pathPrefix + String(FNV1a.hash(path.utf8) >> 32, radix: 16)
    return .map([("name", .text(name)), ("matches", Self.matches(below: path)), action])
  }

  private static func matches(below path: String) -> YAMLNode {
    .list([.map([("path", .map([("type", .text("PathPrefix")), ("value", .text(path))]))])])
  }

  private var redirect: YAMLNode {
    var target: [(String, YAMLNode)] = [
      ("scheme", .text("https")), ("hostname", .text(exposure.service)),
      ("statusCode", .number(308)),
    ]
    if exposure.securePort != 443 { target.append(("port", .number(Int(exposure.securePort)))) }
    return .map([("filters", .list([.map([("type", .text("RequestRedirect")), ("requestRedirect", .map(target))])]))])
  }

  /// Bases a new rule on the one whose requests it takes over, since that rule's filters may protect them.
  private func rule(like old: YAMLNode?) -> YAMLNode {
    guard let old else { return rule }
    let kept: [YAMLNode] = old.nodes(at: ["filters"]).filter {
      !["URLRewrite", "RequestRedirect", "RequestMirror"].contains(DocumentTree($0)["type"].text)
    }
    return rule.putting(.list(kept + rule.nodes(at: ["filters"])), at: ["filters"])
  }

  // MARK: Updates

  func updated(_ route: YAMLNode) throws(Obstacle) -> YAMLNode {
    let stored: [YAMLNode] = route.nodes(at: ["spec", "rules"])
    let rules: [YAMLNode] = exposure.path == nil ? try withTarget(stored) : try withPath(stored)
    return route.putting(.list(rules.map(withOptions)), at: ["spec", "rules"])
  }

  /// Applies a run with `--path`: changes the backend of that path's rule, or inserts a rule for the path.
  private func withPath(_ stored: [YAMLNode]) throws(Obstacle) -> [YAMLNode] {
    var rules: [YAMLNode] = stored
    if let index = rules.firstIndex(where: { Self.path(of: $0) == exposure.path }) {
      rules[index] = try replacingBackend(in: [rules[index]], general: [rules[index]])[0]
      return rules
    }
    let newPath: String = exposure.path ?? ""
    // Rules are ordered longest path first, so the first match is the rule that currently serves this path.
    let serving: Int? = rules.firstIndex { rule in
      rule["matches"] == nil || Self.path(of: rule).map { newPath.hasPrefix($0 + "/") } == true
    }
    let model: YAMLNode? = serving.map { rules[$0] } ?? rules.first { Self.path(of: $0) != nil }
    rules.insert(rule(like: model), at: serving ?? rules.count)
    return rules
  }

  /// Applies a run without `--path`, which concerns only the rules that `--path` did not create. It adds a catch-all rule,
  /// replaces one if either the old or the new target is a redirect, and otherwise changes the backend.
  private func withTarget(_ stored: [YAMLNode]) throws(Obstacle) -> [YAMLNode] {
    var rules: [YAMLNode] = stored
    let withoutPath: [Int] = rules.indices.filter { Self.path(of: rules[$0]) == nil }
    let catchAll: [Int] = withoutPath.filter { rules[$0]["matches"] == nil }
    if withoutPath.isEmpty || (catchAll.isEmpty && exposure.kind == .redirect) {
      return rules + [rule(like: rules.first { Self.path(of: $0) != nil })]
    }
    if let first = catchAll.first, exposure.kind == .redirect || Self.redirectHost(of: rules[first]) != nil {
      rules[first] = rule(like: rules[first])
      return rules
    }
    let changed: [YAMLNode] = try replacingBackend(in: withoutPath.map { rules[$0] }, general: catchAll.map { rules[$0] })
    for (index, rule) in zip(withoutPath, changed) { rules[index] = rule }
    return rules
  }

  /// Replaces the host's default backend (that of the `general` rules) in every rule that uses it.
  private func replacingBackend(in rules: [YAMLNode], general: [YAMLNode]) throws(Obstacle) -> [YAMLNode] {
    func read(_ node: YAMLNode) -> Backend { Backend(node, in: exposure.namespace) }
    let named: [YAMLNode] = general.flatMap(Self.backends)
    let present: Set<Backend> = Set((named.isEmpty ? rules.flatMap(Self.backends) : named).map(read))
    let wanted: Backend = read(backend)
    if present.contains(wanted) { return rules }
    guard present.count == 1, let old = present.first else {
      throw Obstacle(
        reason: "it has \(present.isEmpty ? "no backend" : "several backends"), and \(exposure.service) is none of them")
    }
    return rules.map { rule in
      rule.changing(["backendRefs"]) { node in
        guard read(node) == old else { return node }
        return ["group", "kind", "namespace", "name", "port"].reduce(node) { $0.setting($1, to: backend[$1]) }
      }
    }
  }

  // MARK: Options

  private func withOptions(_ stored: YAMLNode) -> YAMLNode {
    let options: HostOptions = exposure.options
    var rule: YAMLNode = stored
    if let isWanted = options.wants(.hsts, isGiven: options.hsts) { rule = withHSTS(rule, isWanted) }
    if let isWanted = options.wants(.passwords, isGiven: options.passwords != nil) { rule = hidingPassword(rule, isWanted) }
    guard exposure.path != nil, Self.path(of: rule) == exposure.path,
      let strips = options.wants(.stripPath, isGiven: options.stripsPath)
    else { return rule }
    return Self.stripping(strips, rule)
  }

  private static func stripping(_ strips: Bool, _ rule: YAMLNode) -> YAMLNode {
    let rewrite: YAMLNode = .map([("type", .text("ReplacePrefixMatch")), ("replacePrefixMatch", .text("/"))])
    return changing("URLRewrite", at: ["urlRewrite", "path"], of: rule) { _ in strips ? rewrite : nil }
  }

  private func withHSTS(_ rule: YAMLNode, _ isWanted: Bool) -> YAMLNode {
    if Self.hasHSTS(rule) == isWanted { return rule }
    let header: YAMLNode = .map([("name", .text(Self.hstsHeader)), ("value", .text(Self.hstsValue))])
    return Self.changing("ResponseHeaderModifier", at: ["responseHeaderModifier", "set"], of: rule) { headers in
      .list(headers.filter { !Self.isHSTS($0) } + (isWanted ? [header] : []))
    }
  }

  /// Strips the gateway's password from requests, because an application would mistake it for its own credentials.
  private func hidingPassword(_ rule: YAMLNode, _ isWanted: Bool) -> YAMLNode {
    func changed(_ names: [YAMLNode]) -> YAMLNode {
      .list(
        names.filter { DocumentTree($0).text?.lowercased() != "authorization" } + (isWanted ? [.text("authorization")] : []))
    }
    return Self.changing("RequestHeaderModifier", at: ["requestHeaderModifier", "remove"], of: rule, by: changed)
  }

  /// Changes a field in the rule's filter of this type, adding the filter if needed and removing it once empty.
  private static func changing(
    _ type: String, at path: ArraySlice<String>, of rule: YAMLNode, by change: ([YAMLNode]) -> YAMLNode?
  )
    -> YAMLNode
  {
    var filters: [YAMLNode] = rule.nodes(at: ["filters"])
    let index: Int = filters.firstIndex { DocumentTree($0)["type"].text == type } ?? filters.count
    if index == filters.count { filters.append(.map([("type", .text(type))])) }
    filters[index] = filters[index].putting(change(filters[index].nodes(at: path)), at: path)
    let hasOnlyItsType: Bool = DocumentTree(filters[index]).entries.count == 1
    if hasOnlyItsType { filters.remove(at: index) }
    return rule.putting(.list(filters), at: ["filters"])
  }
}
