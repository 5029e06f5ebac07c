/// A copy-on-write snapshot of one worker's Istio standard metrics.
public struct MetricsReading: Sendable {
  struct Series: Sendable {
    let flow: UInt32
    let outcome: RequestOutcome
  }

  /// The HTTP or the TCP series, each with its row of counters.
  struct SeriesRows: Sendable {
    private(set) var series = BlockList<Series>()
    var cells: CellBlocks
    var count: Int { series.count }

    init(width: Int) { cells = CellBlocks(width: width) }

    mutating func append(_ one: Series) -> Int {
      series.append(one)
      cells.append()
      return series.count - 1
    }
  }

  struct ExemplarPlace: Hashable, Sendable {
    var row: Int
    /// The bucket's index in the duration histogram.
    var bucket: Int

    func hash(into hasher: inout Hasher) { hasher.combine(UInt32(truncatingIfNeeded: row << 5 ^ bucket)) }
  }

  struct TracedRequest: Sendable {
    var trace: TraceID
    var nanoseconds: UInt64
    var unixMilliseconds: UInt64
  }

  var flows = BlockList<FlowLabels>()
  var http = SeriesRows(width: RequestMetrics.httpCells)
  var tcp = SeriesRows(width: RequestMetrics.tcpCells)
  /// Native histograms for a limited number of HTTP series. They are recorded only once a scraper has requested them.
  var native = BlockList<NativeHistograms>()
  /// The last traced request of each bucket.
  var exemplars: [ExemplarPlace: TracedRequest] = [:]

  init() {}

  /// The labels of each flow, indexed by its number.
  public var flowLabels: [FlowLabels] {
    var labels: [FlowLabels] = []
    labels.reserveCapacity(flows.count)
    flows.forEach { labels.append($1) }
    return labels
  }

  public func labels(of flow: FlowID) -> FlowLabels { flows[Int(flow.index)] }

  /// Returns Istio's standard metrics summed over all workers. Families are sorted by name, and series by labels.
  public static func families(_ workers: [MetricsReading]) -> [MetricFamily] {
    var sums = MetricSums()
    for worker in workers { sums.add(worker) }
    return sums.families
  }
}

extension RequestMetrics {
  /// The standard families with this worker's series.
  public var snapshot: [MetricFamily] { MetricsReading.families([reading]) }
}
