import Primitives
import SnapshotModel

/// Detects EnvoyFilter patches that restrict access but that this proxy does not implement.
enum PatchGuards {
  /// The Envoy filters that can deny requests, identified by a component of their name or protobuf package.
  private static let filters: [(name: String, replacement: UnenforcedGuard.Replacement)] = [
    ("ext_authz", .authorizer), ("rbac", .rules), ("jwt_authn", .tokens), ("oauth2", .login), ("oauth", .login),
    ("basic_auth", .authorizer), ("api_key_auth", .authorizer), ("client_ssl_auth", .clientCertificates), ("csrf", .rules),
    ("direct_response", .response),
  ]
  /// Custom code is assumed to restrict access if one of these words appears in its names or settings.
  private static let guardingWords = [
    "auth", "oidc", "jwt", "waf", "coraza", "modsec", "firewall", "rbac", "allow", "deny", "block", "whitelist", "blacklist",
    "access", "secur", "guard", "token", "apikey", "api_key", "api-key",
  ]

  /// Returns a guard for each patch that restricts access in a way that the translation of the patch does not cover.
  static func guards(in spec: DocumentTree, of filter: EnvoyFilter) -> [UnenforcedGuard] {
    let subjects = filter.patches.contains(where: \.isForOtherProxies) ? translatedGuards(in: spec, of: filter) : []
    return zip(spec["configPatches"].items, filter.patches).enumerated().compactMap { index, item in
      let (document, patch) = item
      let written = document["patch"]
      let path = (FieldPath.spec / "configPatches")[index] / "patch"
      guard patch.operation != .remove else {
        let closesTraffic = [.listener, .filterChain, .virtualHost].contains(patch.applyTo)
        return closesTraffic
          ? UnenforcedGuard("removing a \(patch.applyTo.rawValue)", at: path / "operation", use: .rules) : nil
      }
      // An access control for another version of Istio is missing here, unless a variant of the patch fits this proxy.
      if patch.isForOtherProxies, let subject = subjects[index] {
        let variants = zip(filter.patches, subjects).filter { $0.isVariant(of: patch) && $1 == subject }
        if variants.allSatisfy({ $0.0.isForOtherProxies }) {
          return UnenforcedGuard("\(subject) for other proxies", at: path.enclosing / "match" / "proxy", use: .anyProxy)
        }
      }
      if patch.addsTranslatedFilter || patch.refusesEverywhere { return nil }
      let translated = patch.effects.all.compactMap { ($0 as? FilterOverride)?.filter }
      return restriction(in: written["value"].without(overridesOf: translated), isClassed: patch.isClassed).map {
        UnenforcedGuard($0.subject, at: path / "value", use: $0.replacement)
      }
    }
  }

  /// Returns, for each patch, a description of the access control that this proxy enforces for it, or nil.
  private static func translatedGuards(in spec: DocumentTree, of filter: EnvoyFilter) -> [String?] {
    let directSubjects = zip(spec["configPatches"].items, filter.patches).map { written, patch -> String? in
      if patch.effects[InsertedAuthorizer.self] != nil { return "the filter ext_authz" }
      if patch.refusesEverywhere { return setting(in: written["patch"]["value"])?.subject }
      return patch.effects.code.isEmpty ? nil : restriction(in: written["patch"]["value"], isClassed: patch.isClassed)?.subject
    }
    // A filter with `config_discovery` takes its settings from the last EXTENSION_CONFIG of the same name.
    return zip(filter.patches, directSubjects).map { patch, subject -> String? in
      guard patch.effects[DiscoveredFilter.self] != nil else { return subject }
      return filter.patches.lastIndex { $0.applyTo == .extensionConfig && $0.name == patch.name }.flatMap { directSubjects[$0] }
    }
  }

  /// Returns the first access restriction found in a piece of Envoy configuration.
  ///
  /// - Parameter isClassed: whether the patch's `filterClass` declares it to be authentication or authorization.
  static func restriction(
    in value: DocumentTree, isClassed: Bool = false
  ) -> (subject: String, replacement: UnenforcedGuard.Replacement)? {
    let filterWords = filterNames(in: value)
    let enforcesRules = value.hasEntry { key, _ in key == "rules" || key == "matcher" }
    // An RBAC filter with only shadow rules denies nothing.
    if let filter = filters.first(where: { filterWords.contains($0.name) && ($0.name != "rbac" || enforcesRules) }) {
      return ("the filter \(filter.name)", filter.replacement)
    }
    if let setting = setting(in: value) { return setting }
    if filterWords.contains("lua"), answersRequests(value) { return ("a script that answers requests", .script) }
    if filterWords.contains("ext_proc"), processorMustAgree(value) {
      return ("an external processor that has to agree", .processor)
    }
    let isCode =
      !filterWords.isDisjoint(with: ["wasm", "golang", "dynamic_modules"]) || (filterWords.contains("lua") && hasFile(value))
    if isClassed || (isCode && mentionsGuarding(value)) {
      let replacement: UnenforcedGuard.Replacement =
        if filterWords.contains("lua") { .script } else if isCode { .plugin } else { .policies }
      return ("a filter for authentication or authorization", replacement)
    }
    return nil
  }

  /// Whether an `ext_proc` filter calls a service, and neither fails open nor only observes.
  private static func processorMustAgree(_ value: DocumentTree) -> Bool {
    guard value.hasEntry(where: { key, _ in key == "grpcservice" || key == "httpservice" }) else { return false }
    return !value.hasEntry { key, entry in ["failuremodeallow", "observabilitymode"].contains(key) && entry.isTrue }
  }

  /// Returns the first restriction that comes from a setting of a listener or route, rather than from a filter.
  private static func setting(in value: DocumentTree) -> (subject: String, replacement: UnenforcedGuard.Replacement)? {
    if value.hasEntry(where: { $0 == "requireclientcertificate" && $1.isTrue }) {
      return ("require_client_certificate", .clientCertificates)
    }
    let pins = ["matchsubjectaltnames", "matchtypedsubjectaltnames", "verifycertificatehash", "verifycertificatespki"]
    if value.hasEntry(where: { key, _ in pins.contains(key) }),
      value.hasEntry(where: { $1.text?.hasSuffix(".DownstreamTlsContext") == true })
    {
      return ("a check of clients' certificates", .clientCertificates)
    }
    if value.hasEntry(where: { key, _ in key == "sourceprefixranges" || key == "directsourceprefixranges" }) {
      return ("a match on clients' addresses", .addresses)
    }
    if value.hasEntry(where: { $0 == "directresponse" && RouteRestriction(answering: $1["status"].number ?? 0) != nil }) {
      return ("a route that refuses requests", .response)
    }
    if value.hasEntry(where: { $0 == "abort" && restriction(ofAbort: $1) == .denial }) {
      return ("a fault that refuses requests", .response)
    }
    if value.hasEntry(where: { $0 == "requiretls" && !["NONE", "0"].contains($1.text) }) { return ("require_tls", .httpsOnly) }
    return nil
  }

  private static func restriction(ofAbort abort: DocumentTree) -> RouteRestriction? {
    let status: Int? = abort["http_status"].number ?? abort["httpStatus"].number
    return status.flatMap { RouteRestriction(aborting: .http(UInt16(clamping: $0))) }
  }

  /// Returns the components of all filter names and types in a value, excluding filters that a route disables.
  private static func filterNames(in value: DocumentTree) -> Set<String> {
    func parts(_ name: String) -> [String] { name.split { $0 == "." || $0 == "/" }.map(String.init) }
    var found = value.items.reduce(into: Set<String>()) { $0.formUnion(filterNames(in: $1)) }
    for (key, entry) in value.entries {
      switch key {
      case "@type", "type_url", "typeUrl": found.formUnion(parts(entry.text ?? ""))
      case "name" where entry.text?.hasPrefix("envoy.") == true: found.formUnion(parts(entry.text ?? ""))
      case "typed_per_filter_config", "typedPerFilterConfig", "per_filter_config", "perFilterConfig":
        for (name, settings) in entry.entries where !settings["disabled"].isTrue && !settings["value"]["disabled"].isTrue {
          found.formUnion(filterNames(in: settings).union(parts(name)))
        }
      default: found.formUnion(filterNames(in: entry))
      }
    }
    return found
  }

  private static func answersRequests(_ value: DocumentTree) -> Bool {
    value.hasEntry { key, entry in
      guard let text = entry.text else { return false }
      let code = key == "inlinebytes" ? String(decoding: Base64.decode(text) ?? [], as: UTF8.self) : text
      return code.contains(":respond")
    }
  }

  private static func hasFile(_ value: DocumentTree) -> Bool { value.hasEntry { key, _ in key == "filename" } }

  private static func mentionsGuarding(_ value: DocumentTree) -> Bool {
    value.hasEntry { key, entry in
      guard ["name", "rootid", "vmid", "filename", "uri", "libraryid", "pluginname"].contains(key) else { return false }
      return entry.text.map { guardingWords.contains(where: $0.lowercased().contains) } ?? false
    }
  }
}

extension EnvoyFilter.Patch {
  fileprivate var isForOtherProxies: Bool { proxy?.mismatch != nil }
  fileprivate var isClassed: Bool { filterClass == .authentication || filterClass == .authorization }
  /// Whether this patch has the same name and `applyTo` as `other`, and applies everywhere that `other` does.
  fileprivate func isVariant(of other: Self) -> Bool {
    applyTo == other.applyTo && name == other.name && match.includes(other.match) && (!isDisabled || other.isDisabled)
      && proxy?.includesWorkloads(of: other.proxy) != false
  }
  /// Whether the patch inserts a route that denies requests, and every proxy that it targets gets that route.
  fileprivate var refusesEverywhere: Bool {
    guard let route = effects[InsertedRoute.self], case .respond(400..., _) = route.action else { return false }
    return match.context == .gateway || (route.isForWorkloads && match.context != .waypoint)
  }
  /// Whether the patch adds a filter that this proxy implements, as a definition or at a place in an HTTP filter chain.
  fileprivate var addsTranslatedFilter: Bool { addsFilter && !effects.isEmpty && (applyTo == .extensionConfig || hasPlace) }
  private var hasPlace: Bool { placement != nil && match.listener.isHTTP != false && match.context != .waypoint }
}

extension DocumentTree {
  /// The patch's value without the per-route settings of these filters.
  fileprivate func without(overridesOf filters: [String]) -> DocumentTree {
    guard !filters.isEmpty, let node, case .mapping(let entries) = node.value else { return self }
    let kept = entries.map { entry in
      guard entry.key.lowercased().hasSuffix("config"), case .mapping(let overrides) = entry.value.value else { return entry }
      let others = overrides.filter { !filters.contains(EnvoyFilterName.current($0.key)) }
      return YAMLEntry(key: entry.key, position: entry.position, value: YAMLNode(.mapping(others), at: entry.position))
    }
    return DocumentTree(YAMLNode(.mapping(kept), at: node.position))
  }
}
