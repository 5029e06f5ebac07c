import SnapshotModel

extension PatchTranslation {
  static let localLimit = PatchTranslation(
    .httpFilter(
      "local_ratelimit", read: { $0.localLimit() ?? UnconfiguredFilter() },
      readForRoute: { $0.localLimit() ?? DisabledFilter() }),
    rows: Row(
      purpose: "local rate limits", patch: "`HTTP_FILTER` `local_ratelimit`",
      translated: "`token_bucket`, `filter_enabled`, `filter_enforced`, `status`, `response_headers_to_add`, "
        + "`enable_x_ratelimit_headers`, `descriptors`, `max_dynamic_descriptors`, `always_consume_default_token_bucket`, "
        + "`rate_limits`, `vh_rate_limits`, `stage`; the same for routes"))

  static let globalLimit = PatchTranslation(
    .httpFilter("ratelimit", read: { $0.globalLimit() }, readForRoute: { $0.routeLimit() }),
    rows: Row(
      purpose: "global rate limits", patch: "`HTTP_FILTER` `ratelimit`",
      translated: "`domain`, `rate_limit_service`, `timeout`, `stage`, `failure_mode_deny`, `status_on_error`, "
        + "`rate_limited_status`, `rate_limited_as_resource_exhausted`, `response_headers_to_add`, "
        + "`enable_x_ratelimit_headers`, `disable_x_envoy_ratelimited_header`, `rate_limits`. "
        + "For routes: `rate_limits`, `vh_rate_limits`"))
}

private enum RateLimitHeaders: String, CaseIterable {
  case off = "OFF"
  case draft = "DRAFT_VERSION_03"
}

extension ConfigLimits {
  /// The maximum number of buckets for a descriptor without a value. A request searches them under a lock.
  static let limitedValuesMax = 4096
}

extension Fields {
  fileprivate mutating func localLimit() -> (any PatchSettings)? {
    let bucket = tokenBucket()
    // As in Envoy, `filter_enabled` and `filter_enforced` both default to 0%.
    var limit = LocalRateLimit(
      bucket: bucket ?? LocalRateLimit.Bucket(maxTokens: 1, fillInterval: .seconds(1)),
      enabledPartsPerMillion: runtimeFraction("filter_enabled") ?? 0,
      enforcedPartsPerMillion: runtimeFraction("filter_enforced") ?? 0, status: refusalStatus("status"),
      responseHeaders: refusalHeaders(), addsRateLimitHeaders: addsRateLimitHeaders())
    limit.descriptors = messages("descriptors") { descriptor in
      let entries = descriptor.messages("entries") { entry in
        RateLimitDomain.Level.Entry(
          key: Array(entry.requiredString("key").utf8), value: Array((entry.scalar("value") ?? "").utf8))
      }
      if !descriptor.tree("token_bucket").exists {
        descriptor.report.errorUnlessStored(descriptor.path / "token_bucket", "required", hint: nil)
      }
      return descriptor.tokenBucket().map { LocalRateLimit.Descriptor(entries: entries, bucket: $0) }
    }
    limit.rules = descriptorRules()
    limit.stage = envoyInt("stage", in: 0...10) ?? 0
    limit.hostRules = name(spelling("vh_rate_limits")) ?? .override
    limit.alwaysTakesUsualToken = envoyBool("always_consume_default_token_bucket") ?? true
    if let count = envoyInt("max_dynamic_descriptors", in: 1...Int(UInt32.max)) {
      limit.valuesMax = min(count, ConfigLimits.limitedValuesMax)
      if count > limit.valuesMax {
        report.warning(path / spelling("max_dynamic_descriptors"), "the latest \(limit.valuesMax) values are kept")
      }
    }
    let perConnection = "local_rate_limit_per_downstream_connection"
    if envoyBool(perConnection) == true { report.notEnforced(path / spelling(perConnection), "all connections count together") }
    return bucket == nil ? nil : limit
  }

  private mutating func tokenBucket() -> LocalRateLimit.Bucket? {
    message("token_bucket") { bucket in
      let most = bucket.envoyInt("max_tokens")
      let perFill = bucket.envoyInt("tokens_per_fill", in: 1...Int(UInt32.max))
      for name in ["max_tokens", "fill_interval"] where !bucket.tree(name).exists {
        bucket.error(
          name, "required", hint: "a bucket is written like {max_tokens: 10, tokens_per_fill: 10, fill_interval: 1s}")
      }
      guard let interval = bucket.envoyDuration("fill_interval") else { return nil }
      if interval < .milliseconds(50) { bucket.error(bucket.spelling("fill_interval"), "must be at least 50ms") }
      return most.map { LocalRateLimit.Bucket(maxTokens: $0, tokensPerFill: perFill ?? 1, fillInterval: interval) }
    }
  }

  fileprivate mutating func globalLimit() -> RateLimitPolicy? {
    var filter = RateLimitFilter(domain: string("domain") ?? "")
    filter.stage = envoyInt("stage", in: 0...10) ?? 0
    filter.deniesOnFailure = envoyBool("failure_mode_deny") ?? false
    filter.refusesAsExhausted = envoyBool("rate_limited_as_resource_exhausted") ?? false
    filter.marksRefusals = envoyBool("disable_x_envoy_ratelimited_header") != true
    filter.addsRateLimitHeaders = addsRateLimitHeaders()
    filter.status = refusalStatus("rate_limited_status")
    filter.failureStatus = httpStatus("status_on_error") ?? filter.failureStatus
    filter.responseHeaders = refusalHeaders()
    let asked = message("rate_limit_service") { service in
      service.ignore("transport_api_version", "transportApiVersion")
      return service.grpcService("grpc_service")
    }
    // Envoy uses only the filter's own timeout. Fall back to the service's timeout, since its author intended one.
    if let timeout = envoyDuration("timeout") ?? asked?.timeout, timeout > .zero { filter.timeout = timeout }
    if let type = envoyString("request_type"), !["", "both"].contains(type) {
      report.notEnforced(path / spelling("request_type"), "requests from inside and outside are limited alike")
    }
    var policy = RateLimitPolicy(filter: filter, rules: descriptorRules(), service: asked?.service)
    policy.cluster = asked?.cluster ?? ""
    return filter.domain.isEmpty ? nil : policy
  }

  fileprivate mutating func routeLimit() -> RouteRateLimit {
    var limit = RouteRateLimit()
    limit.hostRules = name(spelling("vh_rate_limits")) ?? .override
    limit.rules = descriptorRules()
    return limit
  }

  /// As in Envoy, a status below 400 is replaced by the default, 429.
  private mutating func refusalStatus(_ snake: String) -> UInt16 { httpStatus(snake).flatMap { $0 >= 400 ? $0 : nil } ?? 429 }

  private mutating func refusalHeaders() -> [HeaderOperations.Field] {
    messages("response_headers_to_add") { option in
      let field = option.headerOption()?.field
      guard field?.format != nil else { return field }
      option.report.notEnforced(option.path, "operators are not filled in here, so the header is left out")
      return nil
    }
  }

  private mutating func addsRateLimitHeaders() -> Bool {
    name(spelling("enable_x_ratelimit_headers")) == RateLimitHeaders.draft
  }
}
