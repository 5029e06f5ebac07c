import SnapshotModel
import Telemetry

/// The telemetry settings of a MeshConfig: the available providers, and the defaults that a Telemetry can override.
public struct TelemetryDefaults: Hashable, Sendable {
  public enum Provider: Hashable, Sendable {
    /// A tracing provider, with the policy of a workload that uses it without overrides.
    case tracer(TracingPolicy)
    case log(RequestLog)
    case prometheus
    /// A kind of provider to which the mesh sends no telemetry.
    case other
  }

  /// By name, in lower case.
  public var providers: [String: Provider] = [
    "prometheus": .prometheus, "stackdriver": .other, "envoy": .log(RequestLog(.file("/dev/stdout"), format: .text)),
  ]
  public var tracing: [String] = []
  public var metrics: [String] = []
  public var accessLogging: [String] = []
  public var tracer = Tracer()

  /// `defaultConfig.tracing`, which supplies defaults for the settings that a Telemetry omits.
  public struct Tracer: Hashable, Sendable {
    public var samplingPercentage: Double?
    public var hasIstioTags: Bool?
    public var tags: [Keyed<TelemetryPolicy.CustomTag>] = []
    public var urlBytesMax: Int?
    /// The tracing policy used when neither a Telemetry nor a default provider selects a tracer.
    public var byDefault: TracingPolicy?
  }

  public init() {}

  /// - Parameter lines: the format of the mesh-wide access log. The built-in provider `envoy` uses it too.
  init(_ written: [ExtensionProvider], _ defaults: DefaultProviders, lines: AccessLogFormat) {
    providers["envoy"] = .log(RequestLog(.file("/dev/stdout"), format: lines))
    for provider in written { providers[provider.name.lowercased()] = provider.telemetry }
    tracing = defaults.tracing
    metrics = defaults.metrics
    accessLogging = defaults.accessLogging
  }

  /// Lets tracers detect their resource attributes in `proxyMetadata`, which Istio makes the environment of every sidecar.
  mutating func use(proxyMetadata: [String: String]) {
    for case (let name, .tracer(var policy)) in providers {
      policy.receiver?.detectResource(in: proxyMetadata)
      providers[name] = .tracer(policy)
    }
  }

  /// The services that back the providers.
  var services: [CalledService] {
    (Array(providers.values) + [tracer.byDefault.map { .tracer($0) }].compactMap { $0 }).compactMap { provider in
      switch provider {
      case .tracer(let policy): return policy.receiver?.service
      case .log(let log): if case .service(let receiver) = log.output { return receiver.service } else { return nil }
      case .prometheus, .other: return nil
      }
    }
  }

  /// Letter case does not matter in the names of providers.
  public func provider(_ name: String) -> Provider? { providers[name.lowercased()] }
}

struct DefaultProviders: FieldDecodable {
  var tracing: [String] = []
  var metrics: [String] = []
  var accessLogging: [String] = []

  init() {}
  init(_ fields: inout Fields) {
    tracing = fields.strings("tracing")
    metrics = fields.strings("metrics")
    accessLogging = fields.strings("accessLogging")
  }
}

/// `defaultConfig`, as far as it is about tracing.
struct ProxyTracing: FieldDecodable {
  let tracer: TelemetryDefaults.Tracer
  init(_ fields: inout Fields) {
    tracer = fields.object("tracing") ?? TelemetryDefaults.Tracer()
    fields.ignoreOthers()
  }
}

extension TelemetryDefaults.Tracer: FieldDecodable {
  init(_ fields: inout Fields) {
    samplingPercentage = fields.number("sampling", in: 0...100)
    hasIstioTags = fields.bool("enableIstioTags")
    tags = TelemetryPolicy.customTags(&fields)
    urlBytesMax = fields.int("maxPathTagLength", in: 0...Int(Int32.max)).flatMap { $0 > 0 ? $0 : nil }
    byDefault = (fields.object("zipkin") as Zipkin?)?.policy
    for name in ["lightstep", "datadog", "stackdriver", "openCensusAgent"] {
      fields.note(name, "no spans are sent to this kind of service; use a provider of kind opentelemetry")
    }
    fields.note("tlsSettings", "a DestinationRule of the service says how it is called")
  }

  private struct Zipkin: FieldDecodable {
    let policy: TracingPolicy?
    init(_ fields: inout Fields) {
      let address = fields.text("address") ?? "zipkin.istio-system:9411"
      let parts = address.split(separator: ":", omittingEmptySubsequences: false)
      guard parts.count == 2, NameForm.isHost(String(parts[0])), let port = UInt16(parts[1]), port > 0 else {
        fields.error("address", "expected host:port, such as zipkin.istio-system:9411")
        policy = nil
        return
      }
      let service = CalledService(host: parts[0].lowercased(), port: port)
      var policy = TracingPolicy(receiver: TelemetryReceiver(service, .zipkin(path: "/api/v2/spans")))
      policy.propagation = .b3
      self.policy = policy
    }
  }
}
