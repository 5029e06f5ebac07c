import Networking
import SnapshotModel
import Traffic

/// Shows one request and its response to an external processor, on one gRPC stream. Each direction has one message under way,
/// except in full duplex: there the service gets a body as it comes, and sends another at its own pace.
final class ProcessorFilter: StreamFilter {
  private static let method = "/envoy.service.ext_proc.v3.ExternalProcessor/Process"

  private var processor: ExternalProcessor
  private let failStrategy: ExtensionFilter.FailStrategy
  private let instance: FilterInstance
  private var call: FilterCall?
  private var closeTimer = TimerToken.none
  /// The steps that wait for the processor's answer, with their timeouts. A full-duplex step has `TimerToken.none`.
  private var awaited: [ProcessingStep: TimerToken] = [:]
  /// Steps whose time limit the service has extended; it may do so once.
  private var extended: Set<ProcessingStep> = []
  /// Replacement bodies that the processor sent before the original body arrived, by direction.
  private var replaced: [FilterDirection: [UInt8]] = [:]
  /// The directions whose trailers wait for the processor's response about their body.
  private var heldTrailers: Set<FilterDirection> = []
  private var resized: Set<FilterDirection> = []
  /// The full-duplex bodies that the processor has started to receive and has not finished returning.
  private var duplex: [FilterDirection: DuplexBody] = [:]

  private struct DuplexBody {
    /// The bytes that the processor may still send. There is no backpressure on it, so the growth of a body is limited.
    var credit = FilterLimits.bodyBytes
    var hasEnded = false
  }

  init(_ processor: ExternalProcessor, _ failStrategy: ExtensionFilter.FailStrategy, _ instance: FilterInstance) {
    self.processor = processor
    self.failStrategy = failStrategy
    self.instance = instance
  }

  override func mayResizeBody(_ direction: FilterDirection) -> Bool {
    processor[direction].body != .skipped || resized.contains(direction)
  }

  override func onHeaders(_ direction: FilterDirection, ends: Bool) {
    guard processor[direction].sendsHeaders else { return continueAfterHeaders(direction) }
    let step: ProcessingStep = direction == .request ? .requestHeaders : .responseHeaders
    let streams = processor[direction].body == .fullDuplex && !ends
    send(step.request(chain?[direction].headers, ends: ends), step, isTimed: !streams)
    if streams { askForMore(direction) }
  }

  override func onBody(_ direction: FilterDirection, ends: Bool) {
    if let body = replaced[direction] {
      self[direction].held.body = body
      if ends { resume(direction) } else { buffer(direction) }
      return
    }
    switch processor[direction].body {
    case .skipped: resume(direction)
    case .buffered where !ends: buffer(direction)
    case .bufferedPartial where !ends && self[direction].held.body.count < FilterLimits.partialBodyBytes: buffer(direction)
    case .streamed, .buffered, .bufferedPartial: sendBody(direction, ends: ends)
    case .fullDuplex: stream(direction, isTrailers: false)
    }
  }

  override func onTrailers(_ direction: FilterDirection) {
    if processor[direction].body == .fullDuplex { return stream(direction, isTrailers: true) }
    guard buffersBody(direction) else { return sendTrailers(direction) }
    heldTrailers.insert(direction)
    sendBody(direction, ends: false)
  }

  override func onClose() {
    bypass()
    endStream()
  }

  private func buffersBody(_ direction: FilterDirection) -> Bool {
    [.buffered, .bufferedPartial].contains(processor[direction].body)
  }

  /// The processor's response about a buffered body may still change the headers.
  private func continueAfterHeaders(_ direction: FilterDirection) {
    let waits = buffersBody(direction) || replaced[direction] != nil
    if waits, !self[direction].held.hasEnd { buffer(direction) } else { resume(direction) }
  }

  private func sendBody(_ direction: FilterDirection, ends: Bool) {
    // A buffered body is sent only once. Whatever follows it passes unseen.
    if buffersBody(direction) { processor[direction].body = .skipped }
    let step: ProcessingStep = direction == .request ? .requestBody : .responseBody
    send(step.request(body: self[direction].held.body, ends: ends), step)
  }

  private func sendTrailers(_ direction: FilterDirection) {
    guard processor[direction].sendsTrailers else { return resume(direction) }
    let step: ProcessingStep = direction == .request ? .requestTrailers : .responseTrailers
    send(step.request(chain?[direction].trailers), step)
  }

  // MARK: Full duplex

  /// Streams the received body and trailers to the processor. The message ends when the processor sends its end.
  private func stream(_ direction: FilterDirection, isTrailers: Bool) {
    let body = exchange(&self[direction].held.body, with: [])
    let ends = exchange(&self[direction].held.hasEnd, with: false)
    duplex[direction, default: DuplexBody()].credit += body.count
    duplex[direction]?.hasEnded = ends
    if isTrailers {
      let step: ProcessingStep = direction == .request ? .requestTrailers : .responseTrailers
      send(step.request(chain?[direction].trailers), step, isTimed: false)
    } else {
      let step: ProcessingStep = direction == .request ? .requestBody : .responseBody
      send(step.request(body: body, ends: ends), step, isTimed: false)
    }
    askForMore(direction)
  }

  private func askForMore(_ direction: FilterDirection) {
    guard !isBypassed else { return }
    guard (call?.backlog ?? 0) < ProxyLimits.outputHighWater else {
      instance.worker.loop.schedule(after: FilterLimits.backlogPause) { [self] in askForMore(direction) }
      return
    }
    if awaitsHeaders(direction) { buffer(direction) } else { resume(direction) }
  }

  private func awaitsHeaders(_ direction: FilterDirection) -> Bool {
    awaited[direction == .request ? .requestHeaders : .responseHeaders] != nil
  }

  /// Passes on the next part of a full-duplex body. The processor must have answered the headers first, may answer trailers
  /// only if it got any, and must not end the body before the original has ended.
  private func follow(_ response: ProcessingResponse, inDuplex step: ProcessingStep) {
    let direction = step.direction
    let parts = step.isTrailers ? MessageParts(hasEnd: true) : response.streamed
    let fitsTrailers = !step.isTrailers || awaited[step] != nil
    guard let parts, var body = duplex[direction], fitsTrailers, !awaitsHeaders(direction), body.hasEnded || !parts.hasEnd
    else {
      return fail("the answer does not fit a full-duplex body")
    }
    body.credit -= parts.body.count
    guard body.credit >= 0 else { return fail("the service adds more than \(FilterLimits.bodyBytes >> 20) MiB to a body") }
    if step.isTrailers, let map = chain?[direction].trailers, !response.headers.apply(to: map, by: processor) {
      return fail("the answer has an invalid header")
    }
    duplex[direction] = parts.hasEnd ? nil : body
    if step.isTrailers, let timer = awaited.removeValue(forKey: step) { instance.worker.loop.cancel(timer) }
    self[direction].held.append(parts)
    resume(direction)
  }

  // MARK: The stream

  private func send(_ message: [UInt8], _ step: ProcessingStep, isTimed: Bool = true) {
    if call == nil { call = FilterCall(processor.cluster, grpc: Self.method, of: instance, in: nil) { [self] in handle($0) } }
    guard let call else { return fail("the upstream cluster \(processor.cluster) does not exist or has too many calls") }
    // If the gRPC stream has ended, its end event follows shortly and says whether it failed.
    guard call.send(message) || call.hasEnded else { return fail("the service does not take its messages") }
    extended.remove(step)
    if isTimed {
      expect(step, within: processor.messageTimeout)
    } else if step.isHeaders || step.isTrailers {
      awaited[step] = TimerToken.none
    }
  }

  private func expect(_ step: ProcessingStep, within limit: Duration) {
    let timer = instance.worker.loop.schedule(after: limit) { [self] in fail("no answer within message_timeout", status: 504) }
    if let old = awaited.updateValue(timer, forKey: step) { instance.worker.loop.cancel(old) }
  }

  private func handle(_ event: FilterCall.Event) {
    switch event {
    case .headers: break
    case .message(let bytes):
      guard !isBypassed else { return }
      if let response = try? ProcessingResponse(bytes) { follow(response) } else { fail("the answer is no ProcessingResponse") }
    case .ended(let response):
      call = nil
      instance.worker.loop.cancel(closeTimer)
      guard let status = response?.grpcStatus else { return fail("the service cannot be reached") }
      if status == 0 { withdraw() } else { fail("the stream ended with gRPC status \(status)") }
    }
  }

  /// Called when the processor wants no further messages.
  private func withdraw() {
    guard duplex.isEmpty else { return fail("the stream has ended within a full-duplex body") }
    for direction in [FilterDirection.request, .response] { skipRest(of: direction) }
    let directions = awaited.keys.map(\.direction)
    endStream()
    for direction in directions { resume(direction) }
  }

  private func skipRest(of direction: FilterDirection) {
    processor[direction] = ExternalProcessor.Mode()
    processor[direction].sendsHeaders = false
  }

  private func follow(_ response: ProcessingResponse) {
    if let timeout = response.timeout {
      guard timeout <= processor.messageTimeoutMax else { return }
      for step in awaited.keys where extended.insert(step).inserted { expect(step, within: timeout) }
    } else if let refusal = response.immediate {
      fail(.close, with: refusal)
      endStream()
    } else if let step = response.step, !step.isHeaders, duplex[step.direction] != nil {
      follow(response, inDuplex: step)
    } else if let step = response.step, let timer = awaited.removeValue(forKey: step) {
      instance.worker.loop.cancel(timer)
      apply(response, step)
    } else {
      fail("the answer does not fit the message")
    }
  }

  /// Applies the answer to an awaited step, and lets the message go on.
  private func apply(_ response: ProcessingResponse, _ step: ProcessingStep) {
    let direction = step.direction
    // Headers can be changed only while this filter still holds them.
    let headers: HeaderMap? = self[direction].held.hasHead ? chain?[direction].headers : nil
    let map: HeaderMap? = step.isTrailers ? chain?[direction].trailers : headers
    if let map, !response.headers.apply(to: map, by: processor) { return fail("the answer has an invalid header") }
    if step.isHeaders, processor.allowsModeOverride { response.overrideModes(of: &processor) }
    if response.isFinal, duplex[direction] != nil { return fail("the answer does not fit a full-duplex body") }
    if response.isFinal { skipRest(of: direction) }
    if let body = response.body, response.isFinal || !step.isHeaders {
      self[direction].held.body = body
      resized.insert(direction)
      if step.isHeaders { replaced[direction] = body }
    }
    if step.isHeaders { return continueAfterHeaders(direction) }
    if heldTrailers.remove(direction) != nil { sendTrailers(direction) } else { resume(direction) }
  }

  private func fail(_ reason: String, status: UInt64 = 500) {
    guard !isBypassed else { return }
    instance.report(failure: reason)
    // Failing open is impossible once the processor has consumed part of a full-duplex body.
    fail(duplex.isEmpty ? failStrategy : .close, with: Admission.Refusal(status: status, details: "ext_proc_error"))
    call.take()?.cancel()
    endStream()
  }

  private func endStream() {
    for timer in exchange(&awaited, with: [:]).values { instance.worker.loop.cancel(timer) }
    guard let call = call.take() else { return }
    call.halfClose()
    closeTimer = instance.worker.loop.schedule(after: FilterLimits.closeWait) { call.cancel() }
  }
}
