/// Bounds of a node's metrics, with their reasons.
enum MetricsLimits {
  /// The timeout for scraping all applications. Prometheus allows ten seconds, and the node's own metrics need few of them.
  static let applicationsTime: Duration = .seconds(4)
  /// The most applications scraped concurrently.
  static let applicationsAtOnce = 32
  /// The size limits on the metrics of one application (about 30,000 series) and of all applications on the host.
  static let applicationBytesMax = 8 << 20
  static let applicationsBytesMax = 64 << 20
  /// The time between two pushes of the metrics: the scrape interval of Istio's own Prometheus.
  static let pushInterval: Duration = .seconds(15)
  /// A larger metrics response (from about 130 series) is streamed instead of being built in full.
  static let wholePageBytesMax = 8 << 20
  /// The chunk size of a streamed metrics response, small enough to stay in the CPU cache until it is sent.
  static let pagePartBytes = 512 << 10
}
