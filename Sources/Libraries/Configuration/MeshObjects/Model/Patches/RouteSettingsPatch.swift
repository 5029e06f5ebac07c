import SnapshotModel

extension PatchTranslation {
  static let routeHeaders = PatchTranslation(
    .value(of: [.httpRoute, .virtualHost, .routeConfiguration]) { patch, value in
      guard patch.setsUpRoutes else { return nil }
      var headers = HeaderChanges()
      headers.request = value.routeMutations("request")
      headers.response = value.routeMutations("response")
      if patch.applyTo == .routeConfiguration {
        headers.mostSpecificWins = value.envoyBool("most_specific_header_mutations_wins") ?? false
      }
      if patch.applyTo == .virtualHost, let removal = value.attemptCountRemoval() { headers.request.append(removal) }
      return headers == HeaderChanges() ? nil : headers
    },
    rows: Row(
      purpose: "headers", patch: "`HTTP_ROUTE`, `VIRTUAL_HOST`, `ROUTE_CONFIGURATION`",
      translated: "`request_headers_to_add`, `response_headers_to_add` with every `append_action` and with operators; "
        + "`request_headers_to_remove`, `response_headers_to_remove`, `most_specific_header_mutations_wins`, "
        + "`include_request_attempt_count: false`"))

  static let headerMutation = PatchTranslation(
    .httpFilter("header_mutation", read: { $0.filterMutations() }, readForRoute: { $0.filterMutations() }),
    rows: Row(
      purpose: "headers, among the filters", patch: "`HTTP_FILTER` `header_mutation`",
      translated: "`append` and `remove` of `request_mutations` and `response_mutations`; the same for routes"))

  static let routeAction = PatchTranslation(
    .value(of: [.httpRoute, .virtualHost]) { patch, value in
      guard patch.operation.merges else { return nil }
      let isInbound = patch.match.context == .inbound
      if patch.applyTo == .virtualHost { return value.action(ofRoute: false, isInbound: isInbound) }
      return value.message("route") { $0.action(ofRoute: true, isInbound: isInbound) }
    },
    rows: Row(
      purpose: "timeouts and retries of gateways and callers", patch: "`HTTP_ROUTE`, `VIRTUAL_HOST`",
      translated: "`route.timeout`; of `retry_policy`: `retry_on`, `num_retries`, `per_try_timeout`, `retriable_status_codes`, "
        + "`retry_back_off.base_interval`, the predicate `previous_hosts`"),
    Row(
      purpose: "descriptors of rate limits", patch: "`HTTP_ROUTE`, `VIRTUAL_HOST`",
      translated: "`rate_limits`, `include_vh_rate_limits`"))

  static let grpcWeb = PatchTranslation(
    .httpFilter("grpc_web", read: { _ in GRPCWebTranslation() }),
    rows: Row(purpose: "gRPC-Web", patch: "`HTTP_FILTER` `grpc_web`", translated: "the filter"))
}

extension Fields {
  fileprivate mutating func routeMutations(_ message: String) -> [HeaderChange] {
    let field = spelling("\(message)_headers_to_remove")
    let removals = strings(field).compactMap { headerRemoval($0, at: field) }
    return removals + messages("\(message)_headers_to_add") { $0.headerOption() }
  }

  fileprivate mutating func attemptCountRemoval() -> HeaderChange? {
    let field = "include_request_attempt_count"
    guard let isIncluded = envoyBool(field) else { return nil }
    guard isIncluded else { return headerRemoval("x-envoy-attempt-count", at: field) }
    report.notEnforced(path / spelling(field), "the header is sent unless proxyHeaders.attemptCount or a route switches it off")
    return nil
  }

  fileprivate mutating func filterMutations() -> HeaderChanges {
    var headers = HeaderChanges()
    headers.mostSpecificWins = envoyBool("most_specific_header_mutations_wins") ?? false
    message("mutations") { mutations in
      headers.request = mutations.messages("request_mutations") { $0.mutation() }
      headers.response = mutations.messages("response_mutations") { $0.mutation() }
    }
    return headers
  }

  private mutating func mutation() -> HeaderChange? {
    let removal = string("remove").flatMap { headerRemoval($0, at: "remove") }
    return message("append") { $0.headerOption() } ?? removal
  }

  /// Reads a route action. On inbound routes, the caller's timeout and retries apply instead of the patch's.
  mutating func action(ofRoute isRoute: Bool, isInbound: Bool) -> PatchEffects? {
    var effects = PatchEffects()
    var descriptors = RouteDescriptors(descriptorRules())
    if isRoute { descriptors.includesVirtualHost = envoyBool("include_vh_rate_limits") ?? false }
    if descriptors != RouteDescriptors([]) { effects.append(descriptors) }
    if !isInbound {
      if isRoute { effects.append(envoyDuration("timeout").map(RouteTimeout.init)) }
      effects.append(message("retry_policy") { $0.retries() })
    }
    return effects.isEmpty ? nil : effects
  }

  private mutating func retries() -> RetryPatch {
    var patch = RetryPatch()
    if let words = envoyString("retry_on") {
      let parsed = RetryOnNames.parse(words)
      patch.conditions = parsed.conditions
      patch.statusCodes = parsed.statusCodes
      if let word = parsed.unknown.first {
        report.notEnforced(path / spelling("retry_on"), "'\(word.prefix(60))' is no condition")
      }
    }
    patch.attempts = envoyInt("num_retries", in: 0...Int(Int32.max))
    patch.perTryTimeout = envoyDuration("per_try_timeout")
    patch.statusCodes += ints(spelling("retriable_status_codes"), in: 100...599).map { UInt16($0) }
    patch.backoff = message("retry_back_off") { $0.envoyDuration("base_interval") }
    patch.avoidsPreviousHosts = tree("retry_host_predicate").items.contains {
      $0["name"].text?.hasSuffix("previous_hosts") == true
    }
    ignore("host_selection_retry_max_attempts", "hostSelectionRetryMaxAttempts")
    return patch
  }
}
