import Telemetry

/// The data plane's counters.
public struct ProxyStatistics: Sendable {
  public var counters = ProxyCounters()
  /// False while a worker is stalled; all numbers are then zero.
  public var isKnown: Bool { !connectionsByWorker.isEmpty }
  /// Client connections open now.
  public var openConnections: Int { connectionsByWorker.reduce(0, +) }
  public var connectionsByWorker: [Int] = []
  /// The number of client requests in flight.
  public var requestsUnderWay = 0
  /// The export counters of each span and log receiver.
  public var exports: [ExportStatus] = []
  /// A snapshot of each worker thread's metrics.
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
