import Telemetry

/// The data plane's counters.
public struct ProxyStatistics: Sendable {
  public var counters = ProxyCounters()
  /// False while a worker stands still. All numbers are zero then.
  public var isKnown: Bool { !connectionsByWorker.isEmpty }
  /// Client connections open now.
  public var openConnections: Int { connectionsByWorker.reduce(0, +) }
  public var connectionsByWorker: [Int] = []
  /// Requests of clients that have begun and are not answered whole.
  public var requestsUnderWay = 0
  /// What receivers of spans and log records were sent.
  public var exports: [ExportStatus] = []
  /// By worker.
  public var readings: [MetricsReading] = []
  var dryRuns: [DryRunMetrics] = []
  var rateLimits: [[MetricFamily]] = []
  var features: [[MetricFamily]] = []
  var filters: [MetricFamily] = []

  /// Istio's standard metrics with the sums of all workers, made anew with each call, which takes milliseconds.
  public var metrics: [MetricFamily] {
    MetricsReading.families(readings) + MetricFamily.merged(dryRuns.map(\.snapshot))
      + MetricFamily.merged(rateLimits) + MetricFamily.merged(features) + filters
  }
}
