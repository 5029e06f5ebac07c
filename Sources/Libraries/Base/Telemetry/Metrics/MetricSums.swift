import Primitives

/// Sums the counters of all workers, and builds metric families from the totals.
struct MetricSums {
  private typealias Rows = RequestMetrics

  private struct Sum {
    var flow: Int
    var outcome: RequestOutcome
    var cells: [UInt64]
    /// The summed native histograms, or nil if any worker lacks them for this series.
    var native: NativeHistograms?
    var exemplars: [Int: MetricsReading.TracedRequest] = [:]
  }

  private var flows: [FlowLabels] = []
  private var flowIndex: [FlowLabels: Int] = [:]
  private var sums: [Sum] = []
  private var table = SeriesTable()

  mutating func add(_ worker: MetricsReading) {
    // Each worker numbers its flows and rows in its own way. These two tables translate them to indices of `flows` and `sums`.
    var flowOfWorkerFlow: [Int] = []
    var sumOfRow: [Int] = []
    flowOfWorkerFlow.reserveCapacity(worker.flows.count)
    flowIndex.reserveCapacity(worker.flows.count)
    flows.reserveCapacity(worker.flows.count)
    sums.reserveCapacity(worker.http.count + worker.tcp.count)
    worker.flows.forEach { _, labels in
      if let known = flowIndex[labels] { return flowOfWorkerFlow.append(known) }
      flowIndex[labels] = flows.count
      flowOfWorkerFlow.append(flows.count)
      flows.append(labels)
    }
    sumOfRow.reserveCapacity(worker.http.count)
    worker.http.series.forEach { row, series in
      let native = row < worker.native.count ? worker.native[row] : nil
      let sum = add(flowOfWorkerFlow[Int(series.flow)], series.outcome, worker.http.cells.row(row), native)
      sumOfRow.append(sum)
    }
    worker.tcp.series.forEach { row, series in
      _ = add(flowOfWorkerFlow[Int(series.flow)], series.outcome, worker.tcp.cells.row(row), nil)
    }
    for (place, request) in worker.exemplars {
      let sum = sumOfRow[place.row]
      if let known = sums[sum].exemplars[place.bucket], known.unixMilliseconds > request.unixMilliseconds { continue }
      sums[sum].exemplars[place.bucket] = request
    }
  }

  /// Adds one worker's row to the sum of its series, and returns the index of that sum.
  private mutating func add(
    _ flow: Int, _ outcome: RequestOutcome, _ cells: ArraySlice<UInt64>, _ native: NativeHistograms?
  ) -> Int {
    let key = SeriesTable.Key(UInt32(flow), outcome)
    guard let known = table.value(for: key) else {
      table.insert(Int32(sums.count), for: key)
      sums.append(Sum(flow: flow, outcome: outcome, cells: Array(cells), native: native))
      return sums.count - 1
    }
    let index = Int(known)
    for (offset, count) in cells.enumerated() { sums[index].cells[offset] &+= count }
    if let native { sums[index].native?.add(native) } else { sums[index].native = nil }
    return index
  }

  // MARK: Families

  /// A series with the values of all standard labels, which its families share.
  private struct Labelled {
    var sum: Int
    var values: [String]
  }

  /// One of Istio's standard metrics, and where its counters are in a row.
  private struct Standard {
    var metric: StandardMetric
    var exposed: Metric
    /// The index of the metric's first counter within a series' row of counters.
    var cell: Int
    /// For a histogram, its scale and its index among the histograms of a series.
    var histogram: (scale: HistogramScale, number: Int)?
  }

  private static let http = [
    Standard(
      metric: .requestSize, exposed: Metric.catalogue.istioRequestBytes, cell: 1 + Rows.histogramCells,
      histogram: (Rows.bytesScale, 1)),
    Standard(
      metric: .requestDuration, exposed: Metric.catalogue.istioRequestDurationMilliseconds, cell: 1,
      histogram: (Rows.durationScale, 0)),
    Standard(metric: .requestCount, exposed: Metric.catalogue.istioRequestsTotal, cell: 0),
    Standard(
      metric: .responseSize, exposed: Metric.catalogue.istioResponseBytes, cell: 1 + 2 * Rows.histogramCells,
      histogram: (Rows.bytesScale, 2)),
  ]
  private static let grpc = [
    Standard(metric: .grpcRequestMessages, exposed: Metric.catalogue.istioRequestMessagesTotal, cell: Rows.messagesAt),
    Standard(metric: .grpcResponseMessages, exposed: Metric.catalogue.istioResponseMessagesTotal, cell: Rows.messagesAt + 1),
  ]
  private static let tcp = [
    Standard(metric: .tcpClosedConnections, exposed: Metric.catalogue.istioTCPConnectionsClosedTotal, cell: 1),
    Standard(metric: .tcpOpenedConnections, exposed: Metric.catalogue.istioTCPConnectionsOpenedTotal, cell: 0),
    Standard(metric: .tcpReceivedBytes, exposed: Metric.catalogue.istioTCPReceivedBytesTotal, cell: 3),
    Standard(metric: .tcpSentBytes, exposed: Metric.catalogue.istioTCPSentBytesTotal, cell: 2),
  ]

  /// The metric families sorted by name, each with its series sorted by labels.
  var families: [MetricFamily] {
    // Rank the flows once, so that series of different flows are ordered by an integer instead of by their many labels.
    let flowValues = flows.map(StandardLabels.values)
    let order = flows.indices.sorted { MetricFamily.precedes(flowValues[$0], flowValues[$1]) }
    var rank = [Int](repeating: 0, count: flows.count)
    for (place, flow) in order.enumerated() { rank[flow] = place }
    let labelled = sums.enumerated()
      .map { Labelled(sum: $0.offset, values: StandardLabels.values(flowValues[$0.element.flow], $0.element.outcome)) }
      .sorted { a, b in
        let first = rank[sums[a.sum].flow]
        let second = rank[sums[b.sum].flow]
        return first == second ? MetricFamily.precedes(a.values, b.values) : first < second
      }
    func series(of spoken: RequestProtocol) -> [Labelled] {
      labelled.filter { sums[$0.sum].outcome.requestProtocol == spoken }
    }
    let grpc = series(of: .grpc)
    let tcp = series(of: .tcp)
    let http = labelled.filter { sums[$0.sum].outcome.requestProtocol != .tcp }
    let all = Self.http.map { family($0, http) } + Self.grpc.map { family($0, grpc) } + Self.tcp.map { family($0, tcp) }
    return all.sorted { $0.name < $1.name }
  }

  private func family(_ standard: Standard, _ labelled: [Labelled]) -> MetricFamily {
    var family = MetricFamily(of: standard.exposed, scale: standard.histogram?.scale, series: [])
    let names = family.labelNames
    family.series.reserveCapacity(labelled.count)
    var isChanged = false
    for one in labelled {
      let sum = sums[one.sum]
      var series = MetricSeries(labelValues: one.values, value: value(of: standard, sum))
      if let changes = flows[sum.flow].changes {
        if changes.disabled.contains(standard.metric) { continue }
        if let changed = changes.changed(standard.metric, names, one.values, flows[sum.flow].tagValues) {
          (series.labelNames, series.labelValues) = changed
        }
        isChanged = true
      }
      if let histogram = standard.histogram {
        series.native = sum.native?[histogram.number]
        if standard.metric == .requestDuration, !sum.exemplars.isEmpty { series.exemplars = sum.exemplars.map(Exemplar.init) }
      }
      family.series.append(series)
    }
    // Merge series that became identical because a label was removed or applies only to other metrics.
    return isChanged ? MetricFamily.merged([[family]])[0] : family
  }

  private func value(of standard: Standard, _ sum: Sum) -> MetricValue {
    guard standard.histogram != nil else { return .number(Double(sum.cells[standard.cell])) }
    let end = standard.cell + Rows.buckets
    return .histogram(counts: Array(sum.cells[standard.cell..<end]), sum: sum.cells[end])
  }
}

extension Exemplar {
  fileprivate init(bucket: Int, _ request: MetricsReading.TracedRequest) {
    self.init(
      bucket: bucket, traceID: request.trace.text,
      value: Double(request.nanoseconds) / Double(RequestMetrics.durationScale.unitsPerShown),
      unixMilliseconds: request.unixMilliseconds)
  }
}
