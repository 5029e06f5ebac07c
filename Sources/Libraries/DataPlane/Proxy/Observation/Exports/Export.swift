import Networking
import Primitives
import SnapshotModel
import Telemetry

/// One worker's telemetry for one receiver in the name of one workload: gathered for some seconds, then sent as one message.
final class Export: TimerHandler {
  struct Key: Hashable {
    var receiver: TelemetryReceiver
    /// `WorkloadFacts.key`
    var workload: String
    /// How log records are written; nil for an export of spans.
    var format: AccessLogFormat?
  }

  let key: Key
  private let resource: [(name: String, value: String)]
  private let node: String
  private unowned let worker: Worker
  private var spans: SpanWriter
  private var records: [UInt8] = []
  private var recordCount = 0
  private var lines: LogRecordWriter?
  private var queue = ExportQueue()
  private var timer = TimerToken.none
  /// The stream to Envoy's access-log service.
  private var stream: ServiceStream?

  init(_ key: Key, resource: [(name: String, value: String)], node: String, _ worker: Worker) {
    self.key = key
    self.resource = resource
    self.node = node
    self.worker = worker
    if case .zipkin = key.receiver.form { spans = SpanWriter(.zipkin) } else { spans = SpanWriter(.otlp) }
    lines = key.format.map { LogRecordWriter($0, labels: key.receiver.labels) }
  }

  var subject: ExportStatus.Subject {
    ExportStatus.Subject(
      receiver: "\(key.receiver.service.host):\(key.receiver.service.port)", signal: key.format == nil ? "traces" : "logs")
  }
  var counts: ExportCounts { queue.counts }
  var waitingBytes: Int { queue.byteCount }
  var isFailing: Bool { queue.isFailing }
  var isIdle: Bool { queue.isEmpty && spans.count == 0 && recordCount == 0 }
  /// Whether there is no point in waiting: the export is idle or stuck.
  var isSettled: Bool { isIdle || queue.isStuck }
  func dropOldest() -> Bool { queue.dropOldest() }

  // MARK: Gathering

  func writeSpan(_ write: (inout SpanWriter) -> Void) {
    write(&spans)
    gathered(spans.byteCount)
  }

  func log(_ record: AccessLogRecord, _ texts: borrowing some AccessLogTexts) {
    recordCount += 1
    if case .accessLog = key.receiver.form {
      let fields = key.receiver.loggedFields
      AccessLogEntry.append(
        record, texts,
        AccessLogEntry.Fields(request: fields.request, response: fields.response, trailers: fields.trailers), to: &records)
    } else {
      lines?.append(record, texts, now: wallClockNanoseconds(), to: &records)
    }
    gathered(records.count)
  }

  private func gathered(_ bytes: Int) {
    if bytes >= TelemetryLimits.exportBatchBytes {
      endBatch()
      send()
    } else if timer == .none {
      timer = worker.loop.schedule(after: key.format == nil ? ProxyLimits.spanExportPause : ProxyLimits.logExportPause, self)
    }
  }

  private func endBatch() {
    if spans.count > 0 {
      let (bytes, count) = spans.take()
      queue.add(ExportQueue.Batch(bytes, count: count))
    }
    if recordCount > 0 {
      queue.add(ExportQueue.Batch(records, count: recordCount))
      records = []
      recordCount = 0
    }
    worker.exports.makeRoom()
  }

  func timerFired(_ token: TimerToken) {
    guard token == timer else { return }
    timer = .none
    endBatch()
    send()
  }

  func flush() {
    endBatch()
    queue.retryNow()
    send()
  }

  // MARK: Sending

  private func send() {
    while let batch = queue.next(at: worker.loop.now) {
      if case .accessLog(let isTCP) = key.receiver.form { stream(batch, isTCP: isTCP) } else { call(batch) }
    }
    guard timer == .none, let retry = queue.retriesAt else { return }
    timer = worker.loop.schedule(at: max(retry, worker.loop.now + ProxyLimits.exportRetryMin), self)
  }

  private func call(_ batch: ExportQueue.Batch) {
    let isCalled = worker.serviceCalls.call(key.receiver, request(batch), for: key.workload) { [self] verdict in
      ended(batch, verdict)
    }
    // The receiver's service is currently unknown.
    if !isCalled { worker.loop.schedule(after: .zero) { [self] in ended(batch, .later(after: nil)) } }
  }

  private func request(_ batch: ExportQueue.Batch) -> ServiceCall.Request? {
    if case .zipkin(let path) = key.receiver.form {
      // Zipkin takes a JSON array. Each span of the batch ends with a comma, and the last comma must go.
      return ServiceCall.Request(
        postTo: path, of: key.receiver, [ASCII.leftBracket] + batch.bytes.dropLast() + [ASCII.rightBracket],
        type: "application/json")
    }
    return ServiceCall.Request(
      key.format == nil ? .traces : .logs, OTLPMessage.request(batch.bytes, of: resource), to: key.receiver)
  }

  private func ended(_ batch: ExportQueue.Batch, _ verdict: ExportVerdict) {
    let wasFailing = queue.isFailing
    queue.ended(batch, verdict, at: worker.loop.now, random: &worker.random)
    // Do not retry for a receiver that the configuration no longer names.
    if queue.isFailing, !worker.state.tells(key) {
      while queue.dropOldest() {}
      return
    }
    if queue.isFailing != wasFailing {
      worker.state.options.receiverChanged?(subject.receiver, queue.isFailing)
    }
    if queue.hasWaiting { worker.exports.makeRoom() }
    send()
  }

  // MARK: Streaming

  /// Sends a batch on the stream to an access-log service, which is opened if need be. The service acknowledges nothing, so a
  /// batch counts as taken once it is written. Only a stream's first message names its source.
  private func stream(_ batch: ExportQueue.Batch, isTCP: Bool) {
    if let stream, stream.isOpen {
      guard stream.hasRoom else {
        worker.loop.schedule(after: .zero) { [self] in ended(batch, .later(after: nil)) }
        return
      }
      stream.send(AccessLogEntry.message(batch.bytes, isTCP: isTCP, source: nil))
      worker.loop.schedule(after: .zero) { [self] in ended(batch, .taken(rejected: 0)) }
      return
    }
    let source = (node: node, cluster: resource.first?.value ?? "", log: key.receiver.logName)
    let message = AccessLogEntry.message(batch.bytes, isTCP: isTCP, source: source)
    // Keep the first batch until the stream opens, because until then it may not have been sent.
    var first: ExportQueue.Batch? = batch
    let opened = ServiceStream.open(
      "/envoy.service.accesslog.v3.AccessLogService/StreamAccessLogs", of: key.receiver, message, for: key.workload, on: worker
    ) { [self] isOpen in
      if !isOpen { stream = nil }
      guard let sent = first else { return }
      first = nil
      ended(sent, isOpen ? .taken(rejected: 0) : .later(after: nil))
    }
    stream = opened
    if opened == nil { worker.loop.schedule(after: .zero) { [self] in ended(batch, .later(after: nil)) } }
  }

  /// A never-ending export stream must not block the draining of the workload that receives it.
  func leaveEndpoint(unlessServedBy new: ServingState) {
    guard let open = stream, !open.isServed(in: new) else { return }
    stream = nil
    open.end()
  }
}
