import HTTPCodec
import Primitives
import Protobuf
import SnapshotModel
import Traffic

/// A filter's call to a cluster, in the name of its workload. Actions and events are deferred, so that none runs inside a VM.
final class FilterCall: ClusterCallObserver {
  enum Event {
    /// The response headers of a gRPC call.
    case headers(HeaderMap)
    case message([UInt8])
    /// The last event; nil when the call has failed.
    case ended(Response?)
  }

  struct Response {
    var headers = HeaderMap()
    var body: [UInt8] = []
    var trailers = HeaderMap()

    var grpcStatus: UInt8? { GRPCStatus.read(trailers.block) ?? GRPCStatus.read(headers.block) }
  }

  private let instance: FilterInstance
  private var handler: ((Event) -> Void)?
  private var call: ClusterCall?
  private var response = Response()
  /// Why the call has failed, where the upstream is the cause.
  private(set) var error: ProxyError?
  /// Splits the response into messages; nil unless the call is gRPC.
  private var messages: GRPCMessages?
  private var unsent: [UInt8] = []
  let isStream: Bool
  private var isOpen = false
  private var isHalfClosed = false
  /// The bytes that this call contributes to `FilterInstance.callBytes`.
  private var charged = 0
  /// The callback queue of the VM in which the handler runs.
  private let queue: CallbackQueue?

  /// An HTTP request with `:method`, `:path` and `:authority`. nil when it is invalid, or the cluster unknown.
  convenience init?(
    _ cluster: String, headers: [HeaderPair], body: [UInt8], trailers: HeaderBlock? = nil, milliseconds: UInt32,
    of instance: FilterInstance, in queue: CallbackQueue?,
    handler: @escaping (Response?) -> Void
  ) {
    guard let method = headers.first(named: ":method"), let path = headers.first(named: ":path"),
      let authority = headers.first(named: ":authority") ?? headers.first(named: "host"),
      let head = RequestHead(
        method, path, authority: authority, headers.ordinaryFields, bodyBytes: trailers == nil ? body.count : nil)
    else { return nil }
    let terms = ClusterCall.Terms(timeout: Self.timeout(milliseconds), trailers: trailers)
    self.init(cluster, head, body, terms, instance, queue) { if case .ended(let response) = $0 { handler(response) } }
  }

  /// A gRPC call with one request message, or a stream where `unary` is nil.
  convenience init?(
    _ cluster: String, grpc path: String, metadata: [HeaderPair] = [], unary: (message: [UInt8], milliseconds: UInt32)? = nil,
    of instance: FilterInstance, in queue: CallbackQueue?, handler: @escaping (Event) -> Void
  ) {
    let fields: [HeaderPair] =
      [(Names.contentType.bytes, Names.grpc), (Names.te.bytes, Names.trailers)] + metadata.ordinaryFields
    let host = ClusterName.host(of: cluster)
    guard let head = RequestHead(Array("POST".utf8), Array(path.utf8), authority: Array(host.utf8), fields, bodyBytes: nil)
    else { return nil }
    let timeout = unary.map { Self.timeout($0.milliseconds) } ?? FilterLimits.streamTime
    let terms = ClusterCall.Terms(timeout: timeout, isGRPC: true, isStream: unary == nil)
    self.init(cluster, head, unary.map { GRPCMessages.framed($0.message) } ?? [], terms, instance, queue, handler)
    messages = GRPCMessages(limit: FilterLimits.bodyBytes + FilterLimits.headerBytes)
  }

  private init?(
    _ name: String, _ head: RequestHead, _ body: [UInt8], _ terms: ClusterCall.Terms, _ instance: FilterInstance,
    _ queue: CallbackQueue?, _ handler: @escaping (Event) -> Void
  ) {
    let state = instance.worker.state
    guard instance.calls.count < FilterLimits.calls, instance.callBytes + body.count <= FilterLimits.callBytes,
      let local = state.localWorkload(key: instance.key.workload),
      let cluster = state.snapshot.localWorkloads[local].filterClusters[name]
    else { return nil }
    self.instance = instance
    self.queue = queue
    self.handler = handler
    isStream = terms.isStream
    var terms = terms
    terms.triesMax = ProxyLimits.serviceCallTries
    let source = ClusterCall.Source(local: local, workload: state.snapshot.localWorkloads[local].workload)
    call = ClusterCall(
      head, body: body, requestMessages: terms.isGRPC ? 1 : 0, to: cluster, from: source, terms, instance.worker, for: self)
    guard let call else { return nil }
    instance.calls[ObjectIdentifier(self)] = self
    setCharge(to: body.count + head.receivedBytes)
    instance.worker.filters.later { call.begin() }
  }

  private func setCharge(to bytes: Int) {
    instance.callBytes += bytes - charged
    charged = bytes
  }

  private static func timeout(_ milliseconds: UInt32) -> Duration {
    milliseconds == 0 ? FilterLimits.callTime : .milliseconds(milliseconds)
  }

  var hasEnded: Bool { call == nil }

  /// Bytes that the service has not taken yet.
  var backlog: Int { unsent.count + (call?.pendingOutput ?? 0) }

  /// False when the stream is closed, or the service does not take its messages.
  func send(_ message: [UInt8]) -> Bool {
    guard let call, !isHalfClosed, instance.callBytes + message.count <= FilterLimits.callBytes else { return false }
    if unsent.isEmpty { instance.worker.filters.later { [self] in flush() } }
    unsent += GRPCMessages.framed(message)
    setCharge(to: unsent.count + call.pendingOutput)
    return true
  }

  func halfClose() {
    guard !exchange(&isHalfClosed, with: true) else { return }
    instance.worker.filters.later { [self] in flush() }
  }

  private func flush() {
    guard isOpen else { return }
    if !unsent.isEmpty { call?.write(exchange(&unsent, with: [])) }
    setCharge(to: call?.pendingOutput ?? 0)
    if isHalfClosed { call?.finishRequest() }
  }

  /// Cancels the call; the handler gets no further events.
  func cancel() {
    handler = nil
    release()
  }

  private func release() {
    guard let ended = call.take() else { return }
    instance.worker.filters.later { [self] in
      ended.cancel()
      setCharge(to: 0)
      instance.calls[ObjectIdentifier(self)] = nil
    }
  }

  /// Queues an event for the handler. Its `bytes` count against the filter's budget until it is delivered.
  private func tell(_ event: Event, bytes: Int = 0) {
    instance.callBytes += bytes
    let job = { [self] in
      instance.callBytes -= bytes
      let handler = if case .ended = event { handler.take() } else { handler }
      handler?(event)
    }
    instance.worker.filters.later { [queue] in if let queue { queue.run(job) } else { job() } }
  }

  private func end(_ response: Response?) {
    guard call != nil else { return }
    release()
    tell(.ended(response), bytes: response?.body.count ?? 0)
  }

  func callOpened() {
    // A stream is not retried, because a second attempt would lack the messages already sent.
    let isSecondAttempt = exchange(&isOpen, with: true)
    if isSecondAttempt { end(nil) } else { instance.worker.filters.later { [self] in flush() } }
  }

  func callResponded(_ head: borrowing ResponseHead) {
    response.headers = HeaderMap(copy head)
    if messages != nil { tell(.headers(response.headers)) }
  }

  func callReceived(_ bytes: UnsafeBufferPointer<UInt8>) {
    guard call != nil else { return }
    guard messages != nil else {
      if response.body.count + bytes.count > FilterLimits.bodyBytes { return end(nil) }
      return response.body.append(contentsOf: bytes)
    }
    // End the call if too many messages have queued up while the VM was busy.
    guard instance.callBytes <= FilterLimits.callBytes else { return end(nil) }
    messages?.append(bytes)
    do {
      while let message = try messages?.next() {
        tell(.message(message), bytes: message.count + FilterLimits.entryOverheadBytes)
      }
    } catch { end(nil) }
  }

  func callEnded(_ error: ProxyError?, trailers: HeaderBlock?) {
    if let trailers { response.trailers = HeaderMap(trailers) }
    self.error = error
    end(error == nil ? response : nil)
  }
}
