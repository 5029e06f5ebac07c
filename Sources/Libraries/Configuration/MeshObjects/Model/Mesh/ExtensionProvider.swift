import Primitives
import SnapshotModel
import Telemetry

/// A backend for policies and telemetry.
struct ExtensionProvider: FieldDecodable {
  private static let kinds = [
    "envoyExtAuthzHttp", "envoyExtAuthzGrpc", "zipkin", "lightstep", "datadog", "stackdriver", "opencensus", "skywalking",
    "opentelemetry", "prometheus", "envoyFileAccessLog", "envoyHttpAls", "envoyTcpAls", "envoyOtelAls", "sds",
  ]
  let name: String
  let authorizer: ExternalAuthorizer?
  let telemetry: TelemetryDefaults.Provider

  init(_ fields: inout Fields) {
    name = fields.requiredString("name")
    let written = Self.kinds.filter { fields.has($0) }
    let byHTTP: HTTPAuthorizer? = fields.object("envoyExtAuthzHttp")
    let byGRPC = fields.object("envoyExtAuthzGrpc") { ExternalAuthorizer(&$0, .grpc) }
    authorizer = byHTTP?.authorizer ?? byGRPC
    telemetry = Self.telemetry(written.first ?? "", &fields)
    if written.count != 1 && !fields.report.hasErrors {
      fields.error("", "a provider has exactly one of \(Self.kinds.joined(separator: ", "))")
    }
  }

  private static func telemetry(_ kind: String, _ fields: inout Fields) -> TelemetryDefaults.Provider {
    switch kind {
    case "prometheus": return .prometheus
    case "envoyFileAccessLog": return fields.object(kind, fileLog).map { .log($0) } ?? .other
    case "envoyOtelAls": return fields.object(kind, recordLog).map { .log($0) } ?? .other
    case "envoyHttpAls": return fields.object(kind, httpLogService).map { .log($0) } ?? .other
    case "envoyTcpAls": return fields.object(kind, tcpLogService).map { .log($0) } ?? .other
    case "opentelemetry": return fields.object(kind, openTelemetry).map { .tracer($0) } ?? .other
    case "zipkin": return (fields.object(kind) as Zipkin?).map { .tracer($0.policy) } ?? .other
    case "envoyExtAuthzHttp", "envoyExtAuthzGrpc", "": return .other
    default:
      fields.report.notEnforced(fields.path / kind, "nothing is sent to a provider of this kind; use opentelemetry")
      return .other
    }
  }

  // MARK: Logs

  private static func fileLog(_ fields: inout Fields) -> RequestLog {
    let path = fields.requiredString("path")
    fields.checkLogFile(path, "path")
    let written: LogFormat? = fields.object("logFormat")
    if written?.text != nil && written?.labels != nil {
      fields.report.error(fields.path / "logFormat", "text and labels exclude each other")
    }
    var format = written?.labels ?? written?.text ?? .text
    format.omitsMissing = fields.bool("omitEmptyValues") ?? false
    fields.noteFilterState()
    return RequestLog(.file(path), format: format)
  }

  private struct LogFormat: FieldDecodable {
    let text: AccessLogFormat?
    let labels: AccessLogFormat?
    init(_ fields: inout Fields) {
      let text = fields.text("text")
      let labels = fields.entries(of: "labels")
      self.labels = labels.flatMap { entries in
        fields.logFormat("labels") { () throws(AccessLogFormatError) in
          try AccessLogFormat(labels: entries.map(AccessLogLabel.Entry.init))
        }
      }
      self.text = text.flatMap { text in
        fields.logFormat("text") { () throws(AccessLogFormatError) in try AccessLogFormat(text: text) }
      }
    }
  }

  private static func recordLog(_ fields: inout Fields) -> RequestLog {
    var receiver = TelemetryReceiver(fields.calledService(), .otlpGRPC)
    receiver.logName = fields.text("logName") ?? "otel_envoy_accesslog"
    let format: LogFormat? = fields.object("logFormat")
    receiver.labels = format?.labels
    return RequestLog(.service(receiver), format: format?.text ?? .text)
  }

  private static func httpLogService(_ fields: inout Fields) -> RequestLog {
    var receiver = TelemetryReceiver(fields.calledService(), .accessLog(isTCP: false))
    receiver.logName = fields.text("logName") ?? "http_envoy_accesslog"
    receiver.loggedFields.request = fields.loggedFields("additionalRequestHeadersToLog")
    receiver.loggedFields.response = fields.loggedFields("additionalResponseHeadersToLog")
    receiver.loggedFields.trailers = fields.loggedFields("additionalResponseTrailersToLog")
    fields.noteFilterState()
    return RequestLog(.service(receiver), format: .text)
  }

  private static func tcpLogService(_ fields: inout Fields) -> RequestLog {
    var receiver = TelemetryReceiver(fields.calledService(), .accessLog(isTCP: true))
    receiver.logName = fields.text("logName") ?? "tcp_envoy_accesslog"
    fields.noteFilterState()
    return RequestLog(.service(receiver), format: .text)
  }

  // MARK: Traces

  private static func openTelemetry(_ fields: inout Fields) -> TracingPolicy {
    let service = fields.calledService()
    let http = fields.object("http") {
      (path: $0.urlPath("path") ?? "/v1/traces", timeout: $0.duration("timeout"), headers: $0.sentHeaders("headers"))
    }
    let grpc = fields.object("grpc") { (timeout: $0.duration("timeout"), headers: $0.sentHeaders("initialMetadata")) }
    if http != nil && grpc != nil { fields.error("http", "only one of http and grpc can be set") }
    var receiver = TelemetryReceiver(service, http.map { .otlpHTTP(path: $0.path) } ?? .otlpGRPC)
    receiver.headers = http?.headers ?? grpc?.headers ?? []
    receiver.timeout = http?.timeout ?? grpc?.timeout ?? receiver.timeout
    fields.object("resourceDetectors") { detectors in
      if detectors.has("environment") { receiver.detectedResource = "" }
      detectors.note("dynatrace", "Dynatrace's files are not read")
    }
    var policy = TracingPolicy(receiver: receiver)
    policy.urlBytesMax = fields.tagLength() ?? policy.urlBytesMax
    fields.note("dynatraceSampler", "randomSamplingPercentage of a Telemetry says what is traced")
    if fields.string("serviceAttributeEnrichment") == "OTEL_SEMANTIC_CONVENTIONS" {
      fields.report.notEnforced(
        fields.path / "serviceAttributeEnrichment", "services are named by their canonical name")
    }
    return policy
  }

  private struct Zipkin: FieldDecodable {
    private enum ContextOption: String, CaseIterable {
      case b3 = "USE_B3"
      case both = "USE_B3_WITH_W3C_PROPAGATION"
    }
    let policy: TracingPolicy
    init(_ fields: inout Fields) {
      let service = fields.calledService()
      var receiver = TelemetryReceiver(service, .zipkin(path: fields.urlPath("path") ?? "/api/v2/spans"))
      receiver.timeout = fields.duration("timeout") ?? receiver.timeout
      receiver.headers = fields.sentHeaders("headers")
      var policy = TracingPolicy(receiver: receiver)
      policy.propagation = (fields.name("traceContextOption") as ContextOption?) == .both ? [.b3, .w3c] : .b3
      policy.urlBytesMax = fields.tagLength() ?? policy.urlBytesMax
      self.policy = policy
      if fields.bool("enable64bitTraceId") == true {
        fields.report.notEnforced(fields.path / "enable64bitTraceId", "traces have ids of 128 bits")
      }
    }
  }
}

/// A header sent with every request to a provider.
private struct SentHeader: FieldDecodable {
  let header: TelemetryReceiver.Header?
  init(_ fields: inout Fields) {
    let name = fields.requiredString("name")
    let value = fields.string("value")
    let variable = fields.text("envName")
    header = value.map { TelemetryReceiver.Header(name: name.lowercased(), value: $0) }
    if !name.isEmpty, !NameForm.isFieldName(name) { fields.error("name", "'\(name.prefix(80))' is no name of a header field") }
    if let value, HeaderValueForm.hasControls(value) { fields.error("value", "the value has control characters") }
    if value != nil && variable != nil { fields.error("envName", "only one of value and envName can be set") }
    if variable != nil {
      fields.report.notEnforced(
        fields.path / "envName", "configuration does not read the environment of nodes: the field is not sent; write its value")
    }
  }
}

extension Fields {
  fileprivate mutating func noteFilterState() {
    note("filterStateObjectsToLog", "there is no filter state to log")
  }

  fileprivate mutating func sentHeaders(_ name: String) -> [TelemetryReceiver.Header] {
    (list(name) as [SentHeader]).compactMap(\.header)
  }

  /// `maxTagLength`; 0 is as if nothing were written.
  fileprivate mutating func tagLength() -> Int? {
    int("maxTagLength", in: 0...Int(Int32.max)).flatMap { $0 > 0 ? $0 : nil }
  }

  fileprivate mutating func urlPath(_ name: String) -> String? {
    guard let path = text(name) else { return nil }
    if !ExternalAuthorizer.HTTPForm.isPathPrefix(path) { error(name, "must be a path that begins with a slash") }
    return path
  }

  fileprivate mutating func loggedFields(_ name: String) -> [String] {
    strings(name).enumerated().compactMap { index, written in
      guard NameForm.isFieldName(written) else {
        report.error((path / name)[index], "'\(written.prefix(80))' is no name of a header field")
        return nil
      }
      let field = written.lowercased()
      if AccessLogFormat.isSecret(field) {
        report.notEnforced((path / name)[index], "'\(field)' holds secrets and is never logged")
        return nil
      }
      return field
    }
  }
}
