import Primitives
import SnapshotModel
import Telemetry

extension TelemetryPolicy: FieldDecodable {
  init(_ fields: inout Fields) {
    target = PolicyTarget(&fields)
    tracing = fields.list("tracing")
    metrics = fields.list("metrics")
    accessLogging = fields.list("accessLogging")
    if tracing.count > 1 {
      fields.report.warning(
        fields.path / "tracing", "several entries are merged, and the last one that says something counts",
        hint: "Istio recommends one")
    }
  }

  fileprivate static func providers(_ fields: inout Fields) -> [String] {
    fields.list("providers") { $0.requiredString("name") }
  }
  fileprivate static func mode(_ fields: inout Fields) -> Mode {
    fields.object("match") { $0.name("mode") } ?? .clientAndServer
  }
}

extension TelemetryPolicy.Tracing: FieldDecodable {
  init(_ fields: inout Fields) {
    mode = TelemetryPolicy.mode(&fields)
    providers = TelemetryPolicy.providers(&fields)
    randomSamplingPercentage = fields.number("randomSamplingPercentage", in: 0...100)
    disableSpanReporting = fields.bool("disableSpanReporting")
    disableContextPropagation = fields.bool("disableContextPropagation")
    enableIstioTags = fields.bool("enableIstioTags")
    useRequestIDForSampling = fields.bool("useRequestIdForTraceSampling")
    customTags = fields.has("customTags") ? TelemetryPolicy.customTags(&fields) : nil
    if providers.count > 1 {
      fields.report.warning(fields.path / "providers", "only the first of several tracing providers is used")
    }
  }
}

extension TelemetryPolicy {
  /// `customTags` of a Telemetry, and of the mesh's own settings.
  static func customTags(_ fields: inout Fields) -> [Keyed<CustomTag>] {
    let tags: [Keyed<Tag>] = fields.map("customTags")
    if tags.contains(where: \.key.isEmpty) { fields.error("customTags", "a tag needs a name") }
    return tags.compactMap { tag in tag.value.tag.map { Keyed(key: tag.key, value: $0) } }
  }

  private struct Tag: FieldDecodable {
    var tag: TelemetryPolicy.CustomTag?
    init(_ fields: inout Fields) {
      let literal: CustomTag? = fields.object("literal") { .literal($0.requiredString("value")) }
      let formatter: CustomTag? = fields.object("formatter") { inner -> CustomTag? in
        let value = inner.requiredString("value")
        // Validate the value as an access log format, which uses the same `%…%` operators.
        _ = inner.logFormat("value") { () throws(AccessLogFormatError) in try AccessLogFormat(text: value) }
        return .formatter(value)
      }
      let environment: CustomTag? = fields.object("environment") {
        .environment(name: $0.requiredString("name"), defaultValue: $0.string("defaultValue") ?? "")
      }
      let header: CustomTag? = fields.object("header") {
        .header(name: $0.requiredString("name"), defaultValue: $0.string("defaultValue") ?? "")
      }
      let written: [CustomTag] = [literal, formatter, environment, header].compactMap { $0 }
      tag = written.first
      if environment != nil {
        fields.report.notEnforced(
          fields.path / "environment", "configuration does not read the environment of nodes: the tag has its defaultValue")
      }
      if written.count > 1 {
        fields.error("", "a tag is one of literal, environment, header and formatter")
      } else if written.isEmpty && !fields.report.hasErrors {
        fields.error("", "a tag needs literal, environment, header or formatter")
      }
    }
  }
}

extension TelemetryPolicy.Metrics: FieldDecodable {
  init(_ fields: inout Fields) {
    providers = TelemetryPolicy.providers(&fields)
    overrides = fields.list("overrides")
    let interval = fields.duration("reportingInterval")
    reportingInterval = interval.map { max($0, ConfigLimits.reportingIntervalMin) }
    if interval != reportingInterval {
      let least = DurationForm.text(ConfigLimits.reportingIntervalMin)
      fields.report.warning(fields.path / "reportingInterval", "shorter than the proxy allows: \(least) holds")
    }
  }
}

extension TelemetryPolicy.Override: FieldDecodable {
  init(_ fields: inout Fields) {
    let match: Match? = fields.object("match")
    let custom = match?.customMetric
    // A `customMetric` that has the exposed name of a standard metric means that metric.
    let standard = custom.flatMap(StandardMetric.init(exposed:))
    metric = match?.metric?.one ?? standard
    customMetric = standard == nil ? custom : nil
    if let customMetric, !customMetric.isEmpty {
      fields.report.notEnforced(
        fields.path / "match" / "customMetric", "'\(customMetric.prefix(80))' is none of the metrics here")
    }
    mode = match?.mode ?? .clientAndServer
    disabled = fields.bool("disabled")
    let tags: [Keyed<Tag>] = fields.map("tagOverrides")
    self.tags = tags.compactMap { tag in tag.value.label.map { Keyed(key: tag.key, value: $0) } }
  }

  private struct Tag: FieldDecodable {
    private enum Operation: String, CaseIterable {
      case upsert = "UPSERT"
      case remove = "REMOVE"
    }
    let label: MetricOverrides.Label?
    init(_ fields: inout Fields) {
      let operation: Operation = fields.name("operation") ?? .upsert
      let written = fields.text("value")
      let expression = operation == .upsert ? fields.expression("value", of: .tag) : nil
      label = operation == .remove ? .removed : expression.map { .value($0) }
      if expression?.readsSecrets == true {
        fields.error("value", "it reads a header field that holds secrets, which labels of metrics would show")
      }
      if fields.report.hasErrors { return }
      if operation == .upsert && written == nil { fields.error("value", "value must be set when operation is UPSERT") }
      if operation == .remove && written != nil { fields.error("value", "value must not be set when operation is REMOVE") }
    }
  }

  /// One of the standard metrics, or all of them.
  private struct Metrics: RawRepresentable, CaseIterable {
    let one: StandardMetric?
    var rawValue: String { one?.rawValue ?? "ALL_METRICS" }
    static let allCases = [Self(one: nil)] + StandardMetric.allCases.map { Self(one: $0) }

    init(one: StandardMetric?) { self.one = one }

    init?(rawValue: String) {
      guard let found = Self.allCases.first(where: { $0.rawValue == rawValue }) else { return nil }
      self = found
    }
  }

  private struct Match: FieldDecodable {
    let metric: Metrics?
    let customMetric: String?
    let mode: TelemetryPolicy.Mode?
    init(_ fields: inout Fields) {
      metric = fields.name("metric")
      customMetric = fields.filledString("customMetric")
      mode = fields.name("mode")
      if metric != nil && customMetric != nil { fields.error("customMetric", "only one of metric and customMetric can be set") }
    }
  }
}

extension TelemetryPolicy.AccessLogging: FieldDecodable {
  init(_ fields: inout Fields) {
    mode = TelemetryPolicy.mode(&fields)
    providers = TelemetryPolicy.providers(&fields)
    disabled = fields.bool("disabled")
    filter = fields.object("filter", Self.readFilter)
  }

  private static func readFilter(_ fields: inout Fields) -> AttributeExpression? {
    let written = fields.expression("expression", of: .logFilter)
    if let written, !written.isCondition {
      fields.report.notEnforced(
        fields.path / "expression",
        "the filter is left out: '\(written.description.prefix(80))' is neither true nor false; "
          + "write a condition, such as response.code >= 400")
    }
    return written?.isCondition == true ? written : nil
  }
}

extension Fields {
  enum ExpressionUse: String { case tag, logFilter = "filter", patch }

  /// Reads an expression over request attributes. In a Telemetry, Istio checks only the syntax of filters, so other problems are
  /// warnings.
  mutating func expression(_ name: String, of use: ExpressionUse = .patch) -> AttributeExpression? {
    guard let text = text(name) else { return nil }
    // Parsing compiles the regular expression of each `matches` call, so first check the text after each against the limits.
    for call in text.split(separator: "matches").dropFirst() {
      guard admitPattern(name, String(call)) else { return nil }
    }
    do throws(AttributeExpressionError) {
      let expression = try AttributeExpression(parsing: text, allowsUnknown: true)
      for unknown in expression.unknownAttributes.prefix(3) {
        if expression.slips.contains(unknown) {
          report.warning(path / name, unknown)
        } else {
          report.notEnforced(path / name, unknown)
        }
      }
      return expression
    } catch {
      if use == .tag || (use == .logFilter && !error.isOfSyntax) {
        report.notEnforced(path / name, "the \(use.rawValue) is left out: \(error.description)")
      } else {
        report.errorUnlessStored(path / name, error.description, hint: nil)
      }
      return nil
    }
  }
}
