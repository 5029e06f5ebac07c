import SnapshotModel

extension EnvoyFilter: FieldDecodable {
  init(_ fields: inout Fields) {
    workloadSelector = (fields.object("workloadSelector") as WorkloadSelector?)?.labels
    targets = fields.list("targetRefs")
    priority = fields.int("priority", in: Int(Int32.min)...Int(Int32.max)) ?? 0
    patches = fields.list("configPatches")
    if targets.count > 16 { fields.error("targetRefs", "at most 16 targetRefs") }
    if workloadSelector != nil && !targets.isEmpty {
      fields.error("targetRefs", "only one of targetRefs or workloadSelector can be set")
    }
  }
}

extension EnvoyFilter.Patch: FieldDecodable {
  private enum Target: String, CaseIterable {
    case listener = "LISTENER"
    case filterChain = "FILTER_CHAIN"
    case networkFilter = "NETWORK_FILTER"
    case httpFilter = "HTTP_FILTER"
    case routeConfiguration = "ROUTE_CONFIGURATION"
    case virtualHost = "VIRTUAL_HOST"
    case httpRoute = "HTTP_ROUTE"
    case cluster = "CLUSTER"
    case extensionConfig = "EXTENSION_CONFIG"
    case bootstrap = "BOOTSTRAP"
    case listenerFilter = "LISTENER_FILTER"
  }

  init(_ fields: inout Fields) {
    let target = fields.name("applyTo") as Target?
    applyTo = target?.rawValue ?? ""
    let match: Match? = fields.object("match")
    let change: Change? = fields.object("patch")
    context = match?.context ?? "ANY"
    operation = change?.operation ?? ""
    name = change?.name ?? ""
    let isRemoved = operation == "REMOVE"
    rateLimit = isRemoved ? nil : change?.rateLimit
    limitFilter = isRemoved ? nil : change?.limitFilter
    cluster = isRemoved || target != .cluster ? nil : change?.cluster
    if !isRemoved, let descriptors = change?.limitRule {
      let isOfRoute = target == .httpRoute
      limitRule = RateLimitPolicy.RouteRule(
        place: match?.routes?.place(ofRoute: isOfRoute) ?? RateLimitPlace(route: isOfRoute ? .any : nil),
        descriptors: descriptors.descriptors, includesVirtualHost: descriptors.includesVirtualHost)
      if let ignored = match?.routes?.ignored {
        fields.report.notEnforced(fields.path / "match" / "routeConfiguration" / ignored, "the limits hold for all of them")
      }
    }
    if target == .httpFilter, context != "WAYPOINT", let filter = change?.httpFilter,
      let phase = HTTPFilterPatch.phase(
        operation: operation, beside: match?.listener?.subFilter, filterClass: change?.filterClass)
    {
      let side: FilterBinding.Side? = context == "ANY" ? nil : context == "SIDECAR_INBOUND" ? .server : .client
      httpFilter = FilterBinding(
        filter, phase: phase, matches: [FilterBinding.Match(side: side, ports: match?.listener?.ports ?? [])])
      if let ignored = match?.listener?.ignored {
        fields.report.notEnforced(fields.path / "match" / "listener", "the filter runs whatever \(ignored) says")
      }
    }
    if let match { noteUnread(match, &fields) }
    if fields.report.hasErrors { return }
    if target == nil { fields.error("applyTo", "required") }
    guard let change else {
      fields.error("patch", "missing patch")
      return
    }
    if change.operation != "REMOVE" && !change.hasValue {
      fields.error("patch", "missing patch value for non-remove operation")
    }
    if change.operation == "REMOVE" && change.hasValue {
      fields.report.warning(fields.path / "patch" / "value", "has no effect with REMOVE")
    }
    if change.filterClass != nil && target != .httpFilter {
      fields.error("patch", "filterClass is valid only with HTTP_FILTER")
    }
    for (part, owners) in Match.owners where match?.parts.contains(part) ?? false {
      if let target, !owners.contains(target.rawValue) {
        fields.error("match", "a match on \(part) does not fit applyTo \(target.rawValue)")
      }
    }
  }

  /// Reports the conditions of a patch in force that do not narrow it here.
  private func noteUnread(_ match: Match, _ fields: inout Fields) {
    let path = fields.path / "match"
    if match.hasProxy, setsLimit || httpFilter != nil {
      fields.report.notEnforced(path / "proxy", "the patch holds whatever the version and metadata of a proxy are")
    }
    if rateLimit != nil, match.routes?.isNarrow == true {
      fields.report.notEnforced(path / "routeConfiguration", "a local limit counts the requests of all hosts and routes")
    }
    if setsLimit, let listener = match.listener, !listener.ports.isEmpty || listener.ignored != nil {
      fields.report.notEnforced(path / "listener", "the limit counts the requests of all ports")
    }
  }

  private struct Change: FieldDecodable {
    private enum Operation: String, CaseIterable {
      case merge = "MERGE"
      case add = "ADD"
      case remove = "REMOVE"
      case insertBefore = "INSERT_BEFORE"
      case insertAfter = "INSERT_AFTER"
      case insertFirst = "INSERT_FIRST"
      case replace = "REPLACE"
      case mergeAndReplaceList = "MERGE_AND_REPLACE_LIST"
    }
    private enum Class: String, CaseIterable {
      case unspecified = "UNSPECIFIED"
      case authentication = "AUTHN"
      case authorization = "AUTHZ"
      case stats = "STATS"
    }
    private struct Value: FieldDecodable {
      let name: String
      let isRateLimit: Bool
      let isLimitFilter: Bool
      let isLimitRule: Bool
      let isCluster: Bool
      init(_ fields: inout Fields) {
        name = fields.has("name") ? fields.string("name") ?? "" : ""
        let config = fields.entries(of: fields.spelling("typed_config")) ?? []
        let types = config.filter { $0.key == "@type" || $0.key == "type_url" || $0.key == "typeUrl" }
        isLimitFilter = RateLimitFilterPatch.isMeant(name: name, types: types.compactMap { DocumentTree($0.value).text })
        isLimitRule = RateLimitRulePatch.isMeant(&fields)
        isCluster = fields.has(fields.spelling("load_assignment"))
        isRateLimit =
          name == LocalRateLimitPatch.filter || fields.has("typed_per_filter_config") || fields.has("typedPerFilterConfig")
        fields.ignoreOthers()
      }
    }
    let operation: String
    let filterClass: String?
    let httpFilter: ExtensionFilter?
    let hasValue: Bool
    let name: String
    let rateLimit: LocalRateLimit?
    let limitFilter: RateLimitFilterPatch?
    let limitRule: RateLimitRulePatch?
    let cluster: EnvoyClusterPatch?
    init(_ fields: inout Fields) {
      let named = fields.name("operation") as Operation?
      operation = named?.rawValue ?? ""
      if named == nil && !fields.report.hasErrors { fields.error("operation", "required") }
      let filterClass = fields.name("filterClass") as Class?
      self.filterClass = filterClass == .unspecified ? nil : filterClass?.rawValue
      hasValue = fields.has("value")
      let value: Value? = fields.object("value")
      name = value?.name ?? ""
      httpFilter = value == nil ? nil : (fields.object("value") as HTTPFilterPatch?)?.filter
      rateLimit = value?.isRateLimit == true ? (fields.object("value") as LocalRateLimitPatch?)?.limit : nil
      let filter: RateLimitFilterPatch? = value?.isLimitFilter == true ? fields.object("value") : nil
      // One without a domain changes a filter that others have added.
      limitFilter = filter.flatMap { $0.filter.domain.isEmpty ? nil : $0 }
      limitRule = value?.isLimitRule == true ? fields.object("value") : nil
      cluster = value?.isCluster == true ? fields.object("value") : nil
    }
  }

  private struct Match: FieldDecodable {
    private enum Context: String, CaseIterable {
      case any = "ANY"
      case inbound = "SIDECAR_INBOUND"
      case outbound = "SIDECAR_OUTBOUND"
      case gateway = "GATEWAY"
      case waypoint = "WAYPOINT"
    }
    /// The parts of Envoy's configuration that a match may look at, and what may then be patched.
    static let owners: [(part: String, targets: Set<String>)] = [
      ("listener", ["LISTENER", "FILTER_CHAIN", "NETWORK_FILTER", "HTTP_FILTER", "LISTENER_FILTER", "EXTENSION_CONFIG"]),
      ("routeConfiguration", ["ROUTE_CONFIGURATION", "VIRTUAL_HOST", "HTTP_ROUTE"]),
      ("cluster", ["CLUSTER"]),
    ]
    let context: String
    let routes: EnvoyFilterMatch.Routes?
    let listener: EnvoyFilterMatch.Listener?
    let hasProxy: Bool
    var parts: [String] = []
    init(_ fields: inout Fields) {
      context = (fields.name("context") as Context?)?.rawValue ?? "ANY"
      listener = fields.object("listener")
      if listener != nil { parts.append("listener") }
      routes = fields.object("routeConfiguration")
      if routes != nil { parts.append("routeConfiguration") }
      if (fields.object("cluster") as EnvoyFilterMatch.Cluster?) != nil { parts.append("cluster") }
      if (fields.object("waypoint") as EnvoyFilterMatch.Waypoint?) != nil { parts.append("waypoint") }
      hasProxy = (fields.object("proxy") as EnvoyFilterMatch.Proxy?) != nil
      if parts.count > 1 { fields.error("", "a match looks at one of \(parts.joined(separator: ", "))") }
      if (context == "WAYPOINT") != parts.contains("waypoint") && (parts.contains("waypoint") || context == "WAYPOINT") {
        fields.error("context", "context WAYPOINT and a waypoint match belong together")
      }
    }
  }
}
