import SnapshotModel

extension Fields {
  /// The `rate_limits` of a route, a virtual host or a filter.
  mutating func descriptorRules() -> [RateLimitDescriptorRule] { list(spelling("rate_limits"), DescriptorRules.rule) }
}

/// Envoy's `RateLimit` and its actions.
private enum DescriptorRules {
  static func rule(_ fields: inout Fields) -> RateLimitDescriptorRule? {
    let actions: [Action] = fields.list("actions")
    let stage = fields.int("stage", in: 0...10) ?? 0
    fields.note("limit", "nothing here writes the metadata that would override the limit")
    let addend = fields.spelling("hits_addend")
    fields.note(addend, "each request counts once")
    let late = fields.spelling("apply_on_stream_done")
    if fields.bool(late) == true { fields.report.notEnforced(fields.path / late, "requests are counted when they come") }
    // Ignore `disable_key`, which has an effect only if it is set in Envoy's runtime configuration.
    fields.ignore("disable_key", "disableKey")
    fields.ignoreUnread()
    if actions.isEmpty { fields.error("actions", "required") }
    let understood = actions.compactMap(\.action)
    return understood.count == actions.count ? RateLimitDescriptorRule(actions: understood, stage: stage) : nil
  }

  private struct Action: FieldDecodable {
    private(set) var action: RateLimitAction?

    init(_ fields: inout Fields) {
      let parsers: [(name: String, parse: (inout Fields, String) -> RateLimitAction?)] = [
        ("request_headers", { $0.object($1, DescriptorRules.requestHeaders) }),
        ("remote_address", { $0.object($1) { _ in .remoteAddress } }),
        ("generic_key", { $0.object($1, DescriptorRules.genericKey) }),
        ("header_value_match", { $0.object($1, DescriptorRules.headerValueMatch) }),
        ("destination_cluster", { $0.object($1) { _ in .destinationCluster } }),
        ("source_cluster", { $0.object($1) { _ in .sourceCluster } }),
        ("masked_remote_address", { $0.object($1, DescriptorRules.maskedAddress) }),
        ("metadata", { $0.message($1) { $0.metadataAction() } }),
        ("dynamic_metadata", { $0.message($1) { $0.metadataAction() } }),
        ("query_parameters", { $0.message($1) { $0.queryAction() } }),
        ("extension", { $0.object($1, DescriptorRules.expression) }),
      ]
      for parser in parsers {
        let name = fields.spelling(parser.name)
        guard fields.has(name) else { continue }
        let before = fields.report.findings.count
        action = parser.parse(&fields, name)
        if action == nil && fields.report.findings.count == before { fields.refuse(name) }
        fields.ignoreUnread()
        return
      }
      for name in Self.others where fields.has(fields.spelling(name)) {
        fields.refuse(name)
        return
      }
      if !fields.report.hasErrors { fields.error("", "expected one of \(parsers.map(\.name).joined(separator: ", "))") }
    }

    private static let others = ["query_parameter_value_match"]
  }

  private static func requestHeaders(_ fields: inout Fields) -> RateLimitAction {
    let name = fields.requiredString(fields.spelling("header_name")).lowercased()
    let key = fields.requiredString(fields.spelling("descriptor_key"))
    return .requestHeader(
      name: Array(name.utf8), key: Array(key.utf8), skipIfAbsent: fields.bool(fields.spelling("skip_if_absent")) ?? false)
  }

  private static func genericKey(_ fields: inout Fields) -> RateLimitAction {
    let value = fields.requiredString(fields.spelling("descriptor_value"))
    return .genericKey(
      key: Array((fields.string(fields.spelling("descriptor_key")) ?? "generic_key").utf8), value: Array(value.utf8))
  }

  private static func maskedAddress(_ fields: inout Fields) -> RateLimitAction {
    .maskedRemoteAddress(
      ipv4Bits: fields.int(fields.spelling("v4_prefix_mask_len"), in: 0...32) ?? 32,
      ipv6Bits: fields.int(fields.spelling("v6_prefix_mask_len"), in: 0...128) ?? 128)
  }

  private static func headerValueMatch(_ fields: inout Fields) -> RateLimitAction? {
    let value = fields.requiredString(fields.spelling("descriptor_value"))
    let key = fields.string(fields.spelling("descriptor_key")) ?? "header_match"
    let matchers: [EnvoyHeaderMatcher] = fields.list("headers")
    let expected = fields.bool(fields.spelling("expect_match")) ?? true
    if matchers.isEmpty { fields.error("headers", "required") }
    let conditions = matchers.compactMap(\.condition)
    guard conditions.count == matchers.count else { return nil }
    return .headerValueMatch(key: Array(key.utf8), value: Array(value.utf8), conditions: conditions, expected: expected)
  }

  /// An Envoy expression descriptor. Only the caller's identity is supported.
  private static func expression(_ fields: inout Fields) -> RateLimitAction? {
    fields.ignore("name")
    return fields.object(fields.spelling("typed_config")) { config -> RateLimitAction? in
      let key = config.string(config.spelling("descriptor_key")) ?? ""
      let text = config.string("text")
      config.ignoreOthers()
      return !key.isEmpty && text == "connection.uri_san_peer_certificate" ? .principal(key: Array(key.utf8)) : nil
    }
  }
}

extension Fields {
  /// Reads a `metadata` rate limit action. Returns nil if its source is route metadata.
  fileprivate mutating func metadataAction() -> RateLimitAction? {
    let key = requiredString(spelling("descriptor_key"))
    let place = tree("metadata_key")
    let path = [place["key"].text].compactMap(\.self) + place["path"].items.compactMap { $0["key"].text }
    let fallback = envoyString("default_value").flatMap { $0.isEmpty ? nil : Array($0.utf8) }
    let skipIfAbsent = envoyBool("skip_if_absent") ?? false
    guard (envoyString("source") ?? "DYNAMIC") == "DYNAMIC", path.count > 1 else { return nil }
    return .metadata(path: path, key: Array(key.utf8), fallback: fallback, skipIfAbsent: skipIfAbsent)
  }

  fileprivate mutating func queryAction() -> RateLimitAction {
    let name = requiredString(spelling("query_parameter_name"))
    let key = requiredString(spelling("descriptor_key"))
    return .queryParameter(name: Array(name.utf8), key: Array(key.utf8), skipIfAbsent: envoyBool("skip_if_absent") ?? false)
  }

  fileprivate mutating func refuse(_ name: String) {
    report.notEnforced(path / name, "requests are not counted by it, nor by what stands beside it")
    ignoreOthers()
  }
}
