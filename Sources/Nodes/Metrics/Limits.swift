/// Bounds of a node's metrics, with their reasons.
enum MetricsLimits {
  /// For all applications' metrics together: Prometheus gives a page ten seconds, and the node's own part needs few of them.
  static let applicationsTime: Duration = .seconds(4)
  /// Applications that are asked at the same time.
  static let applicationsAtOnce = 32
  /// Bytes of one application's metrics, and of all: some 30,000 series, and those of a host full of them.
  static let applicationBytesMax = 8 << 20
  static let applicationsBytesMax = 64 << 20
  /// The time between two pushes of the metrics: the scrape interval of Istio's own Prometheus.
  static let pushInterval: Duration = .seconds(15)
  /// A longer page of metrics, from some 130 series on, is written while it is sent.
  static let wholePageBytesMax = 8 << 20
  /// Bytes of one part of a long page: a part stays in the processor's cache until the kernel has it.
  static let pagePartBytes = 512 << 10
}
