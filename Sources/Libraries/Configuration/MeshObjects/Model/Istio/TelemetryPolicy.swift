import SnapshotModel
import Telemetry

/// What is measured, logged and traced (`telemetry.istio.io` Telemetry).
public struct TelemetryPolicy: Hashable, Sendable {
  public var target: PolicyTarget
  public var tracing: [Tracing]
  public var metrics: [Metrics]
  public var accessLogging: [AccessLogging]

  public enum Mode: String, CaseIterable, Hashable, Sendable {
    case clientAndServer = "CLIENT_AND_SERVER"
    case client = "CLIENT"
    case server = "SERVER"
  }

  public struct Tracing: Hashable, Sendable {
    public var mode: Mode
    public var providers: [String]
    /// 0–100; nil: not written here.
    public var randomSamplingPercentage: Double?
    public var disableSpanReporting: Bool?
    public var disableContextPropagation: Bool?
    public var enableIstioTags: Bool?
    public var useRequestIDForSampling: Bool?
    /// nil: not written here.
    public var customTags: [Keyed<CustomTag>]?
  }
  public enum CustomTag: Hashable, Sendable {
    case literal(String)
    case environment(name: String, defaultValue: String)
    case header(name: String, defaultValue: String)
    case formatter(String)
  }

  public struct Metrics: Hashable, Sendable {
    public var providers: [String]
    public var overrides: [Override]
    public var reportingInterval: Duration?
  }
  public struct Override: Hashable, Sendable {
    /// nil: all.
    public var metric: StandardMetric?
    /// The name of a metric that is not one of the standard metrics.
    public var customMetric: String?
    public var mode: Mode
    public var disabled: Bool?
    public var tags: [Keyed<MetricOverrides.Label>]
  }

  public struct AccessLogging: Hashable, Sendable {
    public var mode: Mode
    public var providers: [String]
    public var disabled: Bool?
    public var filter: AttributeExpression?
  }
}
