import Telemetry

/// What is measured, logged and traced of a workload's calls (Istio, Telemetry API), by the side on which they are seen.
public struct WorkloadTelemetry: Sendable, Hashable {
  /// The settings for outbound calls or, at a gateway, for the calls that pass through it.
  public var client = TelemetrySettings()
  /// The settings for inbound calls.
  public var server = TelemetrySettings()

  public init() {}

  /// Whether some label of a metric needs values that have to be kept until a request's end.
  public var labelsAskForPast: Bool {
    [client, server].contains { side in
      side.metrics?.labels.values.contains { labels in
        labels.values.contains { if case .value(let expression) = $0 { expression.asksForPast } else { false } }
      } ?? false
    }
  }
}

/// One side's settings, with those of all scopes merged.
public struct TelemetrySettings: Sendable, Hashable {
  /// nil: no request is traced, and trace headers pass as they are.
  public var tracing: TracingPolicy?
  /// The access logs; nil uses the mesh-wide `SnapshotSettings.accessLog`.
  public var logs: [RequestLog]?
  /// nil: Istio's standard metrics as they are.
  public var metrics: MetricOverrides?
  /// How often the bytes of an open connection are counted; nil: at the default interval.
  public var reportingInterval: Duration?

  public init() {}
}

/// An access log's destination and filter.
public struct RequestLog: Sendable, Hashable {
  public enum Output: Sendable, Hashable {
    case file(String)
    case service(TelemetryReceiver)
  }
  public var output: Output
  public var format: AccessLogFormat
  /// nil: all.
  public var filter: AttributeExpression?

  public init(_ output: Output, format: AccessLogFormat, filter: AttributeExpression? = nil) {
    self.output = output
    self.format = format
    self.filter = filter
  }
}

/// A workload's overrides of Istio's standard metrics.
public struct MetricOverrides: Sendable, Hashable {
  public var disabled: Set<StandardMetric> = []
  /// Labels that are left out, or have another value, by metric and label.
  public var labels: [StandardMetric: [String: Label]] = [:]

  public enum Label: Sendable, Hashable {
    case removed
    case value(AttributeExpression)
  }

  public init() {}
}
