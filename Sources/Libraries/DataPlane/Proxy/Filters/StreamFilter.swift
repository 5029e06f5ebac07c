import Primitives
import SnapshotModel
import Traffic

/// For a TCP connection, `request` is the client's bytes and `response` is the server's.
enum FilterDirection { case request, response }

/// The parts of a message that are queued at one position in the filter chain.
struct MessageParts {
  var hasHead = false
  var body: [UInt8] = []
  var hasEnd = false

  var isEmpty: Bool { !hasHead && body.isEmpty && !hasEnd }

  mutating func append(_ next: MessageParts) {
    hasHead = hasHead || next.hasHead
    if body.isEmpty { body = next.body } else { body += next.body }
    hasEnd = hasEnd || next.hasEnd
  }

  mutating func take() -> MessageParts { exchange(&self, with: MessageParts()) }
}

/// One filter's part in one request or connection. The base class passes everything on.
///
/// Each event stops its direction until the filter calls `resume` or `buffer`, from within the event or later.
class StreamFilter {
  enum Flow { case passing, buffering, stopped }

  enum Event {
    case headers(FilterDirection, ends: Bool)
    case body(FilterDirection, ends: Bool)
    case trailers(FilterDirection)
    case close
  }

  struct Lane {
    /// The message parts that the filter has not been given yet.
    var arrived = MessageParts()
    /// The parts that the filter has been given, and may modify until they are passed on.
    var held = MessageParts()
    var flow = Flow.passing
    var hasBegun = false
    var isFinished = false
  }

  /// nil once the stream has ended.
  final var chain: FilterChain?
  /// Whether the filter runs on the receiving workload's side.
  final var isInbound = false
  private var request = Lane()
  private var response = Lane()
  /// Whether the rest of the stream bypasses this filter.
  private(set) final var isBypassed = false
  /// The callback queue of the filter's VM, if it has one.
  final let queue: CallbackQueue?
  private(set) final var isWaiting = false

  init(in queue: CallbackQueue? = nil) { self.queue = queue }

  final subscript(direction: FilterDirection) -> Lane {
    // Inlining avoids a heap allocation for the accessor's coroutine frame.
    @inline(__always) _read { if direction == .request { yield request } else { yield response } }
    @inline(__always) _modify { if direction == .request { yield &request } else { yield &response } }
  }

  /// Whether the filter's VM is in a callback, during which streams must not change. The chain is woken afterwards.
  final func waitsForVM() -> Bool {
    guard let queue, queue.isBusy else { return false }
    isWaiting = true
    queue.streams.append(self)
    return true
  }

  final func stopWaiting() {
    isWaiting = false
    chain?.wake()
  }

  // MARK: Events

  final func handle(_ event: Event) {
    switch event {
    case .headers(let direction, let ends): onHeaders(direction, ends: ends)
    case .body(let direction, let ends): onBody(direction, ends: ends)
    case .trailers(let direction): onTrailers(direction)
    case .close:
      onClose()
      chain = nil
    }
  }

  func onHeaders(_ direction: FilterDirection, ends: Bool) { resume(direction) }
  func onBody(_ direction: FilterDirection, ends: Bool) { resume(direction) }
  func onTrailers(_ direction: FilterDirection) { resume(direction) }
  func onClose() {}

  /// Whether the filter may change the length of a body after it has passed the head on.
  func mayResizeBody(_ direction: FilterDirection) -> Bool { false }

  /// Whether the filter also sees a local reply to a request that never reached the filter.
  var seesEveryResponse: Bool { false }

  // MARK: Actions

  /// Passes on all that the filter holds.
  final func resume(_ direction: FilterDirection) {
    self[direction].flow = .passing
    chain?.wake()
  }

  /// Keeps all that the filter holds, and asks for more.
  final func buffer(_ direction: FilterDirection) {
    self[direction].flow = .buffering
    chain?.wake()
  }

  final func bypass() {
    isBypassed = true
    resume(.request)
    resume(.response)
  }

  /// Handles a filter failure: depending on `strategy`, the stream bypasses the filter or is rejected with `refusal`.
  final func fail(_ strategy: ExtensionFilter.FailStrategy, with refusal: Admission.Refusal) {
    if isBypassed { return }
    if strategy != .open { chain?.interrupt(.reply(refusal)) }
    bypass()
  }
}

extension Admission.Refusal {
  /// A filter's local reply.
  init(status: UInt64, details: String, headers: [HeaderPair] = [], body: [UInt8] = [], grpcStatus: UInt8? = nil) {
    // Sanitise the response details, which must be a single token in the access log.
    let word = details.utf8.prefix(FilterLimits.nameBytes).map {
      (ASCII.exclamationMark...ASCII.tilde).contains($0) ? $0 : UInt8(ascii: "_")
    }
    let status = (200...599).contains(status) ? UInt16(status) : 500
    self.init(answer: LocalReply(status: status, body: "", flags: [], details: String(decoding: word, as: UTF8.self)))
    answer.grpcStatus = grpcStatus
    self.body = body
    fields = headers.ordinaryFields.map { HeaderOperations.Field(name: $0.name, value: $0.value) }
  }

  static let filterFailed = Self(status: 503, details: "filter_failed")
  /// Istio replaces a plug-in that failed to load with a deny-all rule.
  static let filterNotLoaded = Self(status: 403, details: "filter_not_loaded")
  static let invalidFilterOutput = Self(status: 500, details: "filter_made_invalid_message")
}

extension FilterChain.Interruption {
  /// The refusal as recorded in logs and metrics.
  var refusal: Admission.Refusal {
    if case .reply(let refusal) = self { refusal } else { Admission.Refusal(status: 403, details: "filter_reset") }
  }
}
