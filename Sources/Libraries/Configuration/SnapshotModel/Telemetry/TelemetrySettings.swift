import Telemetry

/// What is measured, logged and traced of a workload's calls (Istio, Telemetry API), by the side on which they are seen.
public struct WorkloadTelemetry: Sendable, Hashable {
  /// Of calls that it makes; of a gateway, of those that pass through it.
  public var client = TelemetrySettings()
  /// Of calls that it gets.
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
  /// nil: as the mesh logs (`SnapshotSettings.accessLog`).
  public var logs: [RequestLog]?
  /// nil: Istio's standard metrics as they are.
  public var metrics: MetricOverrides?
  /// How often the bytes of an open connection are counted; nil: at the default interval.
  public var reportingInterval: Duration?

  public init() {}
}

/// Where one log of requests goes, and which of them are in it.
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

/// How a workload's calls are counted otherwise than by Istio's standard.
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
