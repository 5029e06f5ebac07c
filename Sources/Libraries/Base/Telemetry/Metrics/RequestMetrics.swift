import Primitives

/// Istio's standard metrics of one worker: written by that worker's thread alone, and read through the copy `reading`.
///
/// `flow(_:)` resolves labels once; `record` then costs one probe of an integer table and a few plain adds.
public struct RequestMetrics: Sendable {
  /// `istio_request_duration_milliseconds`, `istio_request_bytes` and `istio_response_bytes` share these bounds.
  private static let shownBounds: [Double] = [
    0.5, 1, 5, 10, 25, 50, 100, 250, 500, 1000, 2500, 5000, 10000, 30000, 60000, 300_000, 600_000, 1_800_000, 3_600_000,
  ]
  /// Observed in nanoseconds, shown in milliseconds.
  public static let durationScale = HistogramScale(shownBounds: shownBounds, unitsPerShown: 1_000_000)
  /// Observed in bytes. The first bound, half a byte, holds empty messages only.
  public static let bytesScale = HistogramScale(shownBounds: shownBounds)

  public static let buckets = shownBounds.count + 1
  /// A histogram takes one counter for each bucket, and one for the sum.
  static let histogramCells = buckets + 1
  /// The offset of the two gRPC message counters in an HTTP series, after the request count and three histograms.
  static let messagesAt = 1 + 3 * histogramCells
  static let httpCells = messagesAt + 2
  static let tcpCells = 4

  /// The counts so far. Taking a copy is free and does not block the worker.
  public private(set) var reading = MetricsReading()
  private var flowOf: [FlowLabels: UInt32] = [:]
  /// The flow variants for per-request label values, keyed by base flow and then by those values.
  private var taggedFlows: [UInt32: [[String]: UInt32]] = [:]
  private var services: [String: UInt32] = [:]
  private var serviceOfFlow: [UInt32] = []
  private var unregisteredServices: Set<String> = []
  private var table = SeriesTable()
  private var countsNativeBuckets = false
  /// One exemplar a millisecond is enough for a bucket.
  private var lastExemplar = (place: MetricsReading.ExemplarPlace(row: -1, bucket: 0), unixMilliseconds: UInt64(0))

  public init() {}

  // MARK: Flows

  /// Returns the id of a label set, assigned on first use. Beyond the cardinality limits, its names become `other`.
  public mutating func flow(_ labels: FlowLabels) -> FlowID {
    let index = index(of: labels)
    return id(of: index)
  }

  private func id(of index: UInt32) -> FlowID { FlowID(index: index, service: serviceOfFlow[Int(index)]) }

  private mutating func index(of labels: FlowLabels) -> UInt32 {
    if let known = flowOf[labels] { return known }
    // Clients choose the hosts of unregistered services, so only a limited number of those keep their name.
    var kept = labels
    if !labels.service.isRegistered, !unregisteredServices.contains(labels.service.host) {
      if unregisteredServices.count < TelemetryLimits.unregisteredServicesMax {
        unregisteredServices.insert(labels.service.host)
      } else {
        kept.service.host = "other"
        unregisteredServices.insert("other")
        if let known = flowOf[kept] { return known }
      }
    }
    if reading.flows.count >= TelemetryLimits.flowsMax { return otherFlowIndex(labels.reporter) }
    return append(kept)
  }

  /// Returns the flow's variant for these per-request label values. Past the limit, the values become `other`.
  public mutating func flow(_ flow: FlowID, tagged values: [String]) -> FlowID {
    if let known = taggedFlows[flow.index]?[values] { return id(of: known) }
    var labels = reading.flows[Int(flow.index)]
    labels.tagValues = values
    if isHalfFull || taggedFlows[flow.index, default: [:]].count >= TelemetryLimits.tagValuesMax {
      labels.tagValues = values.map { _ in "other" }
      if let known = taggedFlows[flow.index]?[labels.tagValues] { return id(of: known) }
    }
    let tagged = self.flow(labels)
    taggedFlows[flow.index, default: [:]][labels.tagValues] = tagged.index
    return tagged
  }

  /// Values that one service's clients choose must leave room for the series of all other services.
  private var isHalfFull: Bool {
    reading.flows.count >= TelemetryLimits.flowsMax / 2
      || reading.http.count + reading.tcp.count >= TelemetryLimits.requestSeriesMax / 2
  }

  static func otherFlow(_ reporter: Reporter) -> FlowLabels {
    let workload = WorkloadLabels(workload: "other", namespace: "other")
    let service = ServiceLabels(host: "other", name: "other", namespace: "other")
    return FlowLabels(reporter: reporter, source: workload, destination: workload, service: service)
  }

  private mutating func otherFlowIndex(_ reporter: Reporter) -> UInt32 {
    let labels = Self.otherFlow(reporter)
    return flowOf[labels] ?? append(labels)
  }

  private mutating func append(_ labels: FlowLabels) -> UInt32 {
    let index = UInt32(reading.flows.count)
    reading.flows.append(labels)
    flowOf[labels] = index
    let service = services[labels.service.host] ?? UInt32(services.count)
    services[labels.service.host] = service
    serviceOfFlow.append(service)
    return index
  }

  // MARK: Counting

  /// Counts one finished HTTP or gRPC request. Sizes are bytes on the wire with headers; `duration` runs from the first
  /// request byte to the last response byte.
  public mutating func record(
    _ flow: FlowID, _ outcome: RequestOutcome, duration: Duration, requestBytes: UInt64, responseBytes: UInt64
  ) {
    let row = row(of: flow, outcome)
    let nanoseconds = UInt64(max(0, duration.nanosecondsClamped))
    reading.http.cells.change(row) { cells, start in
      cells[start] &+= 1
      Self.observe(nanoseconds, Self.durationScale, in: &cells, at: start + 1)
      Self.observe(requestBytes, Self.bytesScale, in: &cells, at: start + 1 + Self.histogramCells)
      Self.observe(responseBytes, Self.bytesScale, in: &cells, at: start + 1 + 2 * Self.histogramCells)
    }
    if countsNativeBuckets, row < reading.native.count {
      reading.native[row].observe(nanoseconds, requestBytes, responseBytes)
    }
  }

  /// Adds gRPC messages of a request; may be called while its stream is open.
  public mutating func recordMessages(_ flow: FlowID, _ outcome: RequestOutcome, requests: UInt64, responses: UInt64) {
    reading.http.cells.change(row(of: flow, outcome)) { cells, start in
      cells[start + Self.messagesAt] &+= requests
      cells[start + Self.messagesAt + 1] &+= responses
    }
  }

  /// Records the trace of an already counted request as an exemplar for its bucket.
  public mutating func recordTrace(
    _ trace: TraceID, _ flow: FlowID, _ outcome: RequestOutcome, duration: Duration, unixMilliseconds: UInt64
  ) {
    let nanoseconds = UInt64(max(0, duration.nanosecondsClamped))
    let place = MetricsReading.ExemplarPlace(row: row(of: flow, outcome), bucket: Self.durationScale.bucket(of: nanoseconds))
    guard place != lastExemplar.place || unixMilliseconds != lastExemplar.unixMilliseconds else { return }
    lastExemplar = (place, unixMilliseconds)
    // At the limit, prefer new exemplars to old ones from a busier period.
    if reading.exemplars.count >= TelemetryLimits.exemplarsMax, reading.exemplars[place] == nil { reading.exemplars = [:] }
    reading.exemplars[place] = MetricsReading.TracedRequest(
      trace: trace, nanoseconds: nanoseconds, unixMilliseconds: unixMilliseconds)
  }

  /// Counts events of an opaque connection: at its start, every few seconds, and at its end. `sentBytes` go towards the client.
  public mutating func recordTCP(
    _ flow: FlowID, flags: ResponseFlags = [], security: ConnectionSecurity, opened: UInt64 = 0, closed: UInt64 = 0,
    sentBytes: UInt64 = 0, receivedBytes: UInt64 = 0
  ) {
    let outcome = RequestOutcome(requestProtocol: .tcp, responseCode: 0, flags: flags, security: security)
    reading.tcp.cells.change(row(of: flow, outcome)) { cells, start in
      cells[start] &+= opened
      cells[start + 1] &+= closed
      cells[start + 2] &+= sentBytes
      cells[start + 3] &+= receivedBytes
    }
  }

  private static func observe(_ value: UInt64, _ scale: HistogramScale, in cells: inout MutableSpan<UInt64>, at start: Int) {
    cells[start + scale.bucket(of: value)] &+= 1
    cells[start + buckets] &+= value
  }

  /// Enables native histogram buckets from now on. Earlier observations are reflected only in the totals.
  public mutating func countNativeBuckets() {
    guard !countsNativeBuckets else { return }
    countsNativeBuckets = true
    for _ in 0..<min(reading.http.count, TelemetryLimits.nativeSeriesMax) { reading.native.append(NativeHistograms()) }
  }

  // MARK: Series

  /// Returns the index of the series' row of counters in the HTTP or the TCP table.
  private mutating func row(of flow: FlowID, _ outcome: RequestOutcome) -> Int {
    let key = SeriesTable.Key(flow.index, outcome)
    if let row = table.value(for: key) { return Int(row) }
    return addSeries(flow, outcome, key)
  }

  private mutating func addSeries(_ flow: FlowID, _ outcome: RequestOutcome, _ key: SeriesTable.Key) -> Int {
    guard reading.http.count + reading.tcp.count >= TelemetryLimits.requestSeriesMax else {
      return appendSeries(flow.index, outcome, key)
    }
    // Beyond the limit a series keeps its reporter and protocol only.
    let other = otherFlowIndex(reading.flows[Int(flow.index)].reporter)
    let plain = RequestOutcome(requestProtocol: outcome.requestProtocol, responseCode: 0)
    let otherKey = SeriesTable.Key(other, plain)
    if let row = table.value(for: otherKey) { return Int(row) }
    return appendSeries(other, plain, otherKey)
  }

  private mutating func appendSeries(_ flow: UInt32, _ outcome: RequestOutcome, _ key: SeriesTable.Key) -> Int {
    let series = MetricsReading.Series(flow: flow, outcome: outcome)
    let row: Int
    if outcome.requestProtocol == .tcp {
      row = reading.tcp.append(series)
    } else {
      row = reading.http.append(series)
      if countsNativeBuckets, row < TelemetryLimits.nativeSeriesMax { reading.native.append(NativeHistograms()) }
    }
    table.insert(Int32(row), for: key)
    return row
  }
}

/// The exponential buckets of an HTTP series.
struct NativeHistograms: Sendable {
  /// The buckets for duration, request size and response size, in that order.
  private var buckets = (NativeBuckets(), NativeBuckets(), NativeBuckets())

  mutating func observe(_ nanoseconds: UInt64, _ requestBytes: UInt64, _ responseBytes: UInt64) {
    buckets.0.observe(Double(nanoseconds) / Double(RequestMetrics.durationScale.unitsPerShown))
    buckets.1.observe(Double(requestBytes))
    buckets.2.observe(Double(responseBytes))
  }

  subscript(histogram: Int) -> NativeBuckets {
    switch histogram {
    case 0: buckets.0
    case 1: buckets.1
    default: buckets.2
    }
  }

  mutating func add(_ other: NativeHistograms) {
    buckets.0.add(other.buckets.0)
    buckets.1.add(other.buckets.1)
    buckets.2.add(other.buckets.2)
  }
}

extension FlowLabels {
  /// Whether this is the overflow flow, which counts all flows beyond the limit.
  var isOther: Bool { self == RequestMetrics.otherFlow(reporter) }
}
