import Primitives
import SnapshotModel

/// Limits as Envoy's reference rate-limit service reads them, in the data of a ConfigMap.
public enum RateLimitConfiguration {
  /// The domains that a ConfigMap sets limits for, in the order of its keys.
  package static func domains(in map: ConfigMap) -> [RateLimitDomain] {
    var report = Report(source: "", document: YAMLNode(.null, at: SourcePosition(line: 1, column: 1)), isStored: true)
    return read(map, into: &report).map(\.domain)
  }

  static func check(_ map: ConfigMap, into report: inout Report) {
    var seen: Set<String> = []
    for (name, domain) in read(map, into: &report) where !seen.insert(domain.name).inserted {
      report.error(.root / "data" / name, "the domain '\(domain.name.prefix(80))' stands twice")
    }
  }

  /// An upper bound on the compiled size of the limits, estimated without parsing them.
  static func compiledBytes(of map: ConfigMap) -> Int {
    map.data.values.filter(mayHoldLimits).sum { text in
      let hasAliases = text.utf8.contains(ASCII.ampersand) && text.utf8.contains(ASCII.asterisk)
      let expandedBytes: Int = text.utf8.count * (hasAliases ? ConfigLimits.aliasGrowthMax : 1)
      let (textBytesPerNode, compiledBytesPerNode) = (4, 64)
      return min(ConfigLimits.nodesMax, expandedBytes / textBytesPerNode) * compiledBytesPerNode
    }
  }

  /// Whether the text contains both the `domain` and `descriptors` keys, in YAML or JSON syntax.
  private static func mayHoldLimits(_ text: String) -> Bool {
    ["descriptors", "domain"].allSatisfy { key in [":", " :", "\"", "'"].contains { text.contains(key + $0) } }
  }

  private static func read(_ map: ConfigMap, into report: inout Report) -> [(name: String, domain: RateLimitDomain)] {
    guard compiledBytes(of: map) <= BudgetLimits.rateLimitBytesMax else {
      report.errorUnlessStored(
        .root / "data", "its rate limits may expand to more than \(BudgetLimits.rateLimitBytesMax >> 20) MiB", hint: "split it")
      return []
    }
    return map.data.sorted { $0.key < $1.key }.compactMap { name, text in
      guard mayHoldLimits(text) else { return nil }
      let (documents, error) = YAMLParser.parse(Array(text.utf8))
      if let error, error.reason.contains(YAMLTreeBuilder.aliasRule) {
        report.errorUnlessStored(.root / "data" / name, "line \(error.position.line): \(error.reason)", hint: nil)
      }
      // Ignore ConfigMap data that is not a rate limit configuration.
      guard let document = documents.first, document["domain"] != nil,
        document["descriptors"] != nil
      else { return nil }
      let domain: DomainFields? = Fields.decode(document, at: .root / "data" / name, into: &report)
      return domain.map { (name: name, domain: RateLimitDomain(name: $0.name, root: $0.root)) }
    }
  }

  private struct DomainFields: FieldDecodable {
    let name: String
    let root: RateLimitDomain.Level
    init(_ fields: inout Fields) {
      name = fields.requiredString("domain")
      root = fields.level()
    }
  }

  fileprivate struct Descriptor: FieldDecodable {
    let key: [UInt8]
    let value: [UInt8]?
    let isShared: Bool
    private(set) var rule: RateLimitDomain.Rule

    init(_ fields: inout Fields) {
      key = Array(fields.requiredString("key").utf8)
      value = fields.scalar("value").flatMap { $0.isEmpty ? nil : Array($0.utf8) }
      isShared = fields.bool("share_threshold") ?? false
      let limit: Limit? = fields.object("rate_limit")
      let isShadow = fields.bool("shadow_mode") ?? false
      rule = RateLimitDomain.Rule(limit: limit?.limit)
      rule.limit?.isShadow = isShadow
      if fields.bool("quota_mode") == true {
        fields.report.notEnforced(fields.path / "quota_mode", "the limit holds by itself")
      }
      // These fields affect only the rate limit service's own statistics and responses.
      fields.ignore("detailed_metric", "value_to_metric", "metadata")
      rule.next = fields.level()
      if isShared && value?.contains(ASCII.asterisk) != true {
        fields.error("share_threshold", "only values with an asterisk can share a limit")
      }
    }
  }

  private struct Limit: FieldDecodable {

    private(set) var limit: RateLimit?
    init(_ fields: inout Fields) {
      let isUnlimited = fields.bool("unlimited") ?? false
      let requests = fields.int("requests_per_unit", in: 0...Int(UInt32.max))
      let written = fields.string("unit")?.lowercased()
      let unit = written.flatMap { RateLimit.Unit(rawValue: $0) }
      let name = fields.string("name") ?? ""
      let replaces = fields.list("replaces") { $0.requiredString("name") }
      if isUnlimited && unit != nil { fields.error("unit", "has no place beside 'unlimited'") }
      if !isUnlimited && unit == nil {
        let units = RateLimit.Unit.allCases.map(\.rawValue).joined(separator: ", ")
        fields.error("unit", written.map { "'\($0.prefix(60))' is not one of \(units)" } ?? "required: one of \(units)")
      }
      if !name.isEmpty && replaces.contains(name) {
        fields.error("replaces", "a limit does not replace itself")
      }
      limit = RateLimit(
        requests: isUnlimited ? nil : UInt32(requests ?? 0), unit: unit ?? .second, name: name, replaces: replaces)
    }
  }
}

extension Fields {
  fileprivate mutating func level() -> RateLimitDomain.Level {
    var level = RateLimitDomain.Level()
    let descriptors: [RateLimitConfiguration.Descriptor] = list("descriptors")
    for (index, item) in descriptors.enumerated() {
      let isNew: Bool = level.add(item)
      if !isNew { report.error((path / "descriptors")[index], "the same key and value stand twice") }
    }
    return level
  }
}

extension RateLimitDomain.Level {
  /// Returns false if the descriptor is a duplicate.
  fileprivate mutating func add(_ item: RateLimitConfiguration.Descriptor) -> Bool {
    guard let value = item.value else { return others.updateValue(item.rule, forKey: item.key) == nil }
    guard value.contains(ASCII.asterisk) else {
      return exact.updateValue(item.rule, forKey: Entry(key: item.key, value: value)) == nil
    }
    let parts = value.split(separator: ASCII.asterisk, omittingEmptySubsequences: false).map(Array.init)
    if wildcards.contains(where: { $0.key == item.key && $0.parts == parts }) { return false }
    wildcards.append(Wildcard(key: item.key, parts: parts, rule: item.rule, isShared: item.isShared))
    return true
  }
}
