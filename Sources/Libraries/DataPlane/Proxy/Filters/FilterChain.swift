import Networking
import Telemetry
import Traffic

/// The request or connection that a chain works for.
protocol FilterChainOwner: AnyObject {
  /// The chain may have output, or room for more input.
  func chainAdvanced()
  func chainInterrupted(by interruption: FilterChain.Interruption)
  var attributes: (any CallAttributes)? { get }
  /// The claims that the receiving workload, or else the gateway, has verified so far.
  func claims(isInbound: Bool) -> VerifiedClaims?
  /// The HTTP exchange; nil for a TCP connection or a request that the proxy originates.
  var routedRequest: Exchange? { get }
}

extension FilterChainOwner {
  var routedRequest: Exchange? { nil }
}

/// The filters of one stream. The request passes the filters in order, and the response passes them in reverse order.
///
/// Filters run only at the end of an event loop turn, and the chain never calls its owner while a filter runs. So no VM is
/// re-entered, and a filter sees a message in one piece if the message arrived in one piece.
final class FilterChain: TurnHandler {
  enum Interruption {
    case reply(Admission.Refusal)
    case reset
  }

  struct Message {
    var headers: HeaderMap?
    var trailers: HeaderMap?
    /// The message parts that have passed all filters and wait for the owner to take them.
    var output = MessageParts()
    var inputHasEnded = false
  }

  private let loop: EventLoop
  let isNetwork: Bool
  let startNanoseconds: UInt64
  /// nil once the chain is closed.
  var owner: (any FilterChainOwner)?
  var request = Message()
  var response = Message()
  var properties = StreamProperties()
  private var filters: [StreamFilter] = []
  private var interruption: Interruption?
  private(set) var isRequestStopped = false
  private var isScheduled = false
  private var hasWork = false
  /// The first filter that `rollBack` removes.
  private var mark: Int?
  /// A copy of the request as it reached the filter at `mark`; nil if it is too large to keep.
  private(set) var recorded: MessageParts?
  /// Set only in the copy that `init(remainsOf:)` makes, which has no owner to ask.
  private var lastAttributes: RecordedAttributes?
  /// The memory reservation for the longest body that a filter has buffered.
  private(set) var place: BufferReservation?

  init(on loop: EventLoop, isNetwork: Bool = false) {
    self.loop = loop
    self.isNetwork = isNetwork
    startNanoseconds = wallClockNanoseconds()
  }

  /// Snapshots the stream for a filter whose final callbacks run later.
  private init(remainsOf chain: FilterChain) {
    loop = chain.loop
    isNetwork = chain.isNetwork
    startNanoseconds = chain.startNanoseconds
    request = chain.request
    response = chain.response
    properties = chain.properties
    lastAttributes = chain.attributes.map(RecordedAttributes.init)
  }

  var attributes: (any CallAttributes)? { owner?.attributes ?? lastAttributes }

  subscript(direction: FilterDirection) -> Message {
    @inline(__always) _read { if direction == .request { yield request } else { yield response } }
    @inline(__always) _modify { if direction == .request { yield &request } else { yield &response } }
  }

  /// One of Envoy's attributes, such as `source.address`.
  func attribute(_ name: String, on worker: Worker) -> AttributeValue {
    guard name.utf8.count <= FilterLimits.nameBytes, let attribute = worker.filters.attribute(name) else { return .missing }
    return attribute.value(ChainAttributes(chain: self))
  }

  // MARK: Filters

  /// Adds filters at the end; the request's output so far becomes their input.
  func append(_ more: [StreamFilter]) {
    let first = filters.count
    for filter in more { filter.chain = self }
    if filters.isEmpty { filters = more } else { filters += more }
    deliver(request.output.take(), .request, to: first)
    wake()
  }

  /// Puts a filter in the place of one that has stopped at the request's head.
  func replace(_ old: StreamFilter, with new: StreamFilter) {
    guard let index = filters.firstIndex(where: { $0 === old }) else { return }
    new[.request].arrived = old[.request].held
    new[.request].arrived.append(old[.request].arrived)
    new.chain = self
    new.isInbound = old.isInbound
    filters[index] = new
    close(old)
    wake()
  }

  var isMarked: Bool { mark != nil }

  /// Marks the filters appended from now on as belonging to a single attempt.
  func setMark() {
    if mark == nil {
      mark = filters.count
      recorded = MessageParts()
    }
  }

  /// Removes the filters after the mark, and restores their input as the request's output. False if it was too long to keep.
  func rollBack() -> Bool {
    guard let mark = mark.take() else { return true }
    filters[mark...].forEach(close)
    filters.removeSubrange(mark...)
    guard let input = recorded.take() else { return false }
    request.output = MessageParts(body: input.body, hasEnd: input.hasEnd)
    wake()
    return true
  }

  func mayResizeBody(_ direction: FilterDirection) -> Bool { filters.contains { $0.mayResizeBody(direction) } }

  func close() {
    filters.forEach(close)
    filters = []
    owner = nil
    place = nil
  }

  private func close(_ filter: StreamFilter) {
    if let queue = filter.queue { queue.run(.close, of: filter) } else { filter.handle(.close) }
    // A filter that has handled `close` has dropped its chain. Any other still needs the stream's data for that callback.
    if filter.chain != nil { filter.chain = FilterChain(remainsOf: self) }
  }

  // MARK: Input

  func receive(_ parts: MessageParts, _ direction: FilterDirection) {
    guard !self[direction].inputHasEnded else { return }
    self[direction].inputHasEnded = parts.hasEnd
    deliver(parts, direction, to: direction == .request ? 0 : filters.count - 1)
    wake()
  }

  func hasRoom(_ direction: FilterDirection) -> Bool {
    !self[direction].inputHasEnded && filters.allSatisfy { $0[direction].arrived.body.count < ProxyLimits.outputHighWater }
  }

  /// Whether a filter may write a body of this length. Beyond the limit for one body, only the write fails. If the shared
  /// budget is exhausted, the stream also ends, rather than passing unmodified.
  func mayWrite(_ bytes: Int, _ direction: FilterDirection) -> Bool {
    guard let refusal = refusal(ofHolding: bytes, direction) else { return true }
    if !exceedsLimit(bytes, direction) { interrupt(.reply(refusal)) }
    return false
  }

  private func exceedsLimit(_ bytes: Int, _ direction: FilterDirection) -> Bool {
    bytes > FilterLimits.bodyBytes && bytes > (owner?.routedRequest?.managed?.bufferBytes(direction) ?? 0)
  }

  /// Reserves memory for a long body in a filter. Returns nil if the filter may buffer it.
  private func refusal(ofHolding bytes: Int, _ direction: FilterDirection) -> Admission.Refusal? {
    if bytes <= ProxyLimits.longBodyBytes { return nil }
    if exceedsLimit(bytes, direction) {
      return Admission.Refusal(status: direction == .request ? 413 : 500, details: "filter_body_too_large")
    }
    guard let budget = owner?.routedRequest?.worker.shared.overload.heldBodies else { return nil }
    if place == nil { place = BufferReservation(in: budget) }
    return place?.grow(to: bytes) == true
      ? nil : Admission.Refusal(bodyOf: bytes, beyond: budget, isRequest: direction == .request)
  }

  /// The request has been answered: no more of it passes.
  func stopRequest() { isRequestStopped = true }

  /// Only the first interruption takes effect.
  func interrupt(_ new: Interruption) {
    if interruption == nil { interruption = new }
    stopRequest()
    wake()
  }

  // MARK: Running

  func wake() {
    hasWork = true
    if !exchange(&isScheduled, with: true) { loop.atEndOfTurn(self) }
  }

  func turnEnded() {
    // Bound the loop, so that a sender that never pauses cannot starve other connections.
    for _ in 0..<ProxyLimits.readsPerTurn where hasWork {
      for index in filters.indices { run(index, .request) }
      for index in filters.indices.reversed() { run(index, .response) }
      hasWork = filters.contains { canRun($0, .request) || canRun($0, .response) }
      if let interruption = interruption.take() { owner?.chainInterrupted(by: interruption) } else { owner?.chainAdvanced() }
    }
    isScheduled = false
    if hasWork, owner != nil { wake() }
  }

  private func canRun(_ filter: StreamFilter, _ direction: FilterDirection) -> Bool {
    guard interruption == nil, direction == .response || !isRequestStopped, !filter[direction].isFinished, !filter.isWaiting
    else {
      return false
    }
    switch filter[direction].flow {
    case .stopped: return false
    case .buffering: return !filter[direction].arrived.isEmpty
    case .passing: return !filter[direction].arrived.isEmpty || !filter[direction].held.isEmpty
    }
  }

  /// Moves message parts through one filter until it stops: from `arrived` to `held` as it sees them, and from there to the
  /// next filter once it resumes.
  private func run(_ index: Int, _ direction: FilterDirection) {
    let filter = filters[index]
    while canRun(filter, direction), !filter.waitsForVM() {
      if filter[direction].flow == .passing, !filter[direction].held.isEmpty {
        let parts = filter[direction].held.take()
        filter[direction].isFinished = parts.hasEnd
        deliver(parts, direction, to: direction == .request ? index + 1 : index - 1)
      } else if isSkipped(filter, direction) {
        let parts = filter[direction].arrived.take()
        filter[direction].held.append(parts)
      } else {
        showNextEvent(to: filter, direction)
      }
    }
  }

  /// Whether parts pass the filter unseen: it is bypassed, or they answer a request that never reached it.
  @inline(__always) private func isSkipped(_ filter: StreamFilter, _ direction: FilterDirection) -> Bool {
    filter.isBypassed || (direction == .response && !filter[.request].hasBegun && !filter.seesEveryResponse)
  }

  /// Splits one event off the parts that have arrived, and shows it to the filter: the head, or else all of the body so far, or
  /// else the trailers. Each `swap` moves a part from `rest` to `event`.
  private func showNextEvent(to filter: StreamFilter, _ direction: FilterDirection) {
    var rest = filter[direction].arrived.take()
    var event = MessageParts()
    if rest.hasHead { swap(&event.hasHead, &rest.hasHead) } else { swap(&event.body, &rest.body) }
    let hasTrailers = self[direction].trailers != nil
    let isTrailers = event.isEmpty && hasTrailers
    // The end of the message goes with its last event. The opening of a TCP connection is never that event.
    let opensConnection: Bool = isNetwork && event.hasHead
    let isLastEvent: Bool = isTrailers || (rest.body.isEmpty && !hasTrailers && !opensConnection)
    if isLastEvent { swap(&event.hasEnd, &rest.hasEnd) }
    let count = filter[direction].held.body.count + event.body.count
    if count > ProxyLimits.longBodyBytes, filter[direction].flow == .buffering,
      let refusal = refusal(ofHolding: count, direction)
    {
      return interrupt(.reply(refusal))
    }
    filter[direction].arrived = rest
    filter[direction].held.append(event)
    filter[direction].flow = .stopped
    filter[direction].hasBegun = true
    let shown: StreamFilter.Event =
      if event.hasHead {
        .headers(direction, ends: event.hasEnd)
      } else if isTrailers {
        .trailers(direction)
      } else {
        .body(direction, ends: event.hasEnd)
      }
    if let queue = filter.queue { queue.begin(shown, of: filter) } else { filter.handle(shown) }
  }

  /// Queues parts for the filter at `index`, or as output if the index lies beyond either end of the chain. Request parts that
  /// reach the mark are also recorded for `rollBack`.
  private func deliver(_ parts: MessageParts, _ direction: FilterDirection, to index: Int) {
    if direction == .request, index == mark, let count = recorded?.body.count {
      if count + parts.body.count > ProxyLimits.longBodyBytes { recorded = nil } else { recorded?.append(parts) }
    }
    if filters.indices.contains(index) {
      filters[index][direction].arrived.append(parts)
    } else {
      self[direction].output.append(parts)
    }
  }
}
