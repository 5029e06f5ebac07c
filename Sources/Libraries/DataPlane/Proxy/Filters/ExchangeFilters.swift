import HTTPCodec
import Primitives
import SnapshotModel
import Telemetry
import Traffic

/// Connects an exchange to its filter chain, and frames the chain's output anew: no filter decides where a message ends.
final class ExchangeFilters: FilterChainOwner {
  private let exchange: Exchange
  private let chain: FilterChain

  /// Filters have changed the head since the route was chosen.
  var isRouteStale = false
  /// A script has asked that the client's HTTP/1 connection end with the response.
  var closesConnection = false
  /// The exchange's next step, while filters have the request's head.
  private var continuation: (() -> Void)?
  /// The response's head, while filters have it.
  private var response: ResponseHead?
  /// The response framing announced to the client; nil until then.
  private var responseFraming: BodyFraming?
  private var requestBytes: UInt64 = 0
  private var responseBytes: UInt64 = 0
  private var hasSentContinue = false
  private var hasPausedUpstream = false

  init(_ exchange: Exchange) {
    self.exchange = exchange
    chain = FilterChain(on: exchange.worker.loop)
    chain.owner = self
    if exchange.body.hasEnded {
      chain.request.inputHasEnded = true
      chain.request.trailers = exchange.client?.requestTrailers.map { HeaderMap($0) }
    } else if exchange.head.framing == .none {
      chain.request.inputHasEnded = true
      chain.request.output.hasEnd = true
    }
  }

  func close() {
    continuation = nil
    chain.place?.keep(whileSendingTo: exchange.client, on: exchange.worker.loop)
    chain.close()
    exchange.info.notes?.properties = chain.properties
  }

  var properties: StreamProperties { chain.properties }
  var routedRequest: Exchange? { exchange }

  @inline(never) func overrideUpstream(_ request: inout PickRequest, in cluster: ClusterIndex) {
    chain.properties.upstreamOverride?.apply(to: &request, among: exchange.snapshot.clusters[cluster].endpoints)
  }

  private var isOpen: Bool { chain.owner != nil }

  var attributes: (any CallAttributes)? { ExchangeAttributes(exchange) }

  func claims(isInbound: Bool) -> VerifiedClaims? {
    isInbound ? exchange.pipeline?.workload.claims : exchange.pipeline?.gateway.claims
  }

  func chainAdvanced() {
    if !chain.isRequestStopped { advanceRequest() }
    if isOpen { advanceResponse() }
    exchange.client?.flush()
  }

  func chainInterrupted(by interruption: FilterChain.Interruption) {
    AdmissionPipeline.record(interruption.refusal, of: exchange, at: exchange.pipeline?.point.kind)
    if case .reply(let refusal) = interruption, responseFraming == nil, !exchange.phase.isTunnel {
      exchange.replaceResponse(with: refusal)
    } else {
      exchange.info.details = interruption.refusal.answer.details
      exchange.cutResponse()
    }
    exchange.client?.flush()
  }

  // MARK: The request

  var holdsRequest: Bool { continuation != nil }
  var takesRequestBody: Bool { !chain.isRequestStopped && chain.hasRoom(.request) }
  var requestTrailers: HeaderBlock? { chain.request.trailers?.block }

  /// Runs more filters on the request. Nothing has been sent upstream in this attempt yet.
  ///
  /// - Parameter isForOneAttempt: true for the filters of an endpoint on this node. A retry removes them, as it may choose another endpoint.
  func run(_ filters: [StreamFilter], isForOneAttempt: Bool = false, then next: @escaping () -> Void) {
    guard continuation == nil else { return chain.interrupt(.reply(.filterFailed)) }
    continuation = next
    // The new filters start from the chain's output. Put the head there, then the body that the exchange had already taken, and
    // then the rest of the output.
    var parts = takeBackBody()
    parts.hasHead = true
    parts.append(chain.request.output)
    chain.request.output = parts
    chain.request.headers = HeaderMap(exchange.head)
    if isForOneAttempt { chain.setMark() }
    chain.append(filters)
  }

  /// Removes the filters of the current attempt's endpoint, and undoes their changes.
  func leaveWorkload() {
    guard chain.isMarked else { return }
    continuation = nil
    _ = takeBackBody()
    if !chain.rollBack() { chain.interrupt(.reply(Admission.Refusal(.upstreamReset))) }
  }

  private func takeBackBody() -> MessageParts {
    requestBytes = 0
    return exchange.takeBackBody()
  }

  func requestBody(_ bytes: UnsafeBufferPointer<UInt8>) { chain.receive(MessageParts(body: Array(bytes)), .request) }

  func requestEnded(trailers: HeaderBlock?) {
    if let trailers { chain.request.trailers = HeaderMap(trailers) }
    chain.receive(MessageParts(hasEnd: true), .request)
  }

  /// Hands the exchange the request parts that have passed all filters, and reads more of the body if the chain has room.
  /// Each step may end the exchange, and so close the chain.
  private func advanceRequest() {
    if chain.request.output.hasHead, !awaitsRequestLength {
      releaseHead()
    } else if holdsRequest {
      sendContinue()
    }
    guard isOpen, !chain.isRequestStopped else { return }
    if !holdsRequest, !chain.request.output.isEmpty { releaseBody(chain.request.output.take()) }
    if isOpen, takesRequestBody { exchange.pumpRequestBody() }
    // Send a pending authorization check here, because the end of the body does not trigger the body pump.
    if isOpen, let check = exchange.pipeline?.pending { exchange.sendWithBody(check) }
  }

  /// Whether the head waits for the whole body, so that a short body that a filter may resize still gets a `content-length`.
  private var awaitsRequestLength: Bool {
    guard !chain.request.output.hasEnd, case .length(let length) = exchange.head.framing else { return false }
    return length <= FilterLimits.measuredBodyBytes && chain.request.output.body.count <= FilterLimits.bodyBytes
      && chain.mayResizeBody(.request)
  }

  /// Sends `100 Continue`, which the application cannot do while filters hold the request headers.
  private func sendContinue() {
    guard exchange.head.headers.contains(.expect), !hasSentContinue, !chain.request.inputHasEnded else { return }
    hasSentContinue = true
    exchange.client?.sendContinue()
  }

  /// Writes the filters' changes into the request's head, and lets the exchange take its next step.
  private func releaseHead() {
    chain.request.output.hasHead = false
    let state = exchange.state
    let port = exchange.caller.port
    guard let headers = chain.request.headers,
      headers.apply(to: &exchange.head, state.requestOptions(at: port, by: exchange.manager))
    else {
      return chain.interrupt(.reply(.invalidFilterOutput))
    }
    if headers.isChanged { isRouteStale = true }
    if hasSentContinue { exchange.head.headers.remove(.expect) }
    let length = length(of: .request, announced: exchange.head.framing)
    if length != exchange.head.framing.byteCount, !exchange.head.wantsUpgrade { exchange.head.reframe(length: length) }
    let next = continuation.take()
    next?()
  }

  /// The body length after filtering; nil if it is not known yet.
  private func length(of direction: FilterDirection, announced: BodyFraming) -> UInt64? {
    guard let length = announced.byteCount, chain[direction].trailers == nil else { return nil }
    if chain[direction].output.hasEnd { return UInt64(chain[direction].output.body.count) }
    return chain.mayResizeBody(direction) ? nil : length
  }

  private func releaseBody(_ parts: MessageParts) {
    if exchange.head.wantsUpgrade { return }
    requestBytes += UInt64(parts.body.count)
    guard exchange.head.framing.fits(requestBytes, ends: parts.hasEnd) else {
      return chain.interrupt(.reply(.invalidFilterOutput))
    }
    // A retry needs the body as it was before the endpoint's filters.
    let lacksUnfilteredBody: Bool = chain.isMarked && chain.recorded == nil
    if lacksUnfilteredBody, exchange.attempt.isReady { exchange.forbidReplay() }
    parts.body.withUnsafeBufferPointer { exchange.forwardBody($0) }
    if parts.hasEnd {
      exchange.endRequest()
      mirror()
    }
    exchange.attempt.upstream?.flush()
  }

  /// Sends the request to its mirrors, with the body that the client's filters have produced.
  private func mirror() {
    guard isOpen, exchange.routing.plan.mirrors != 0, exchange.body.isReplayable,
      let body = chain.isMarked ? chain.recorded?.body : exchange.body.replay
    else { return }
    exchange.sendMirrors(body)
  }

  // MARK: The response

  /// Whether a local reply passes the filters. It does not if they have already seen another response.
  var takesReply: Bool { chain.response.headers == nil }
  var holdsResponse: Bool { response != nil }
  var takesResponseBody: Bool { chain.hasRoom(.response) }

  /// Adds the filters that a rejected request never reached, because in Envoy a local reply passes through all filters.
  func addUnreached(_ filters: [StreamFilter]) {
    chain.stopRequest()
    if chain.request.headers == nil { chain.request.headers = HeaderMap(exchange.head) }
    chain.append(filters)
  }

  func respond(_ head: ResponseHead) {
    response = head
    chain.response.headers = HeaderMap(head)
    chain.receive(MessageParts(hasHead: true), .response)
  }

  func reply(_ head: ResponseHead, body: [UInt8]) {
    chain.stopRequest()
    respond(head)
    chain.receive(MessageParts(body: body, hasEnd: true), .response)
  }

  func responseBody(_ bytes: UnsafeBufferPointer<UInt8>) {
    exchange.client?.touch()
    chain.receive(MessageParts(body: Array(bytes)), .response)
    if takesResponseBody { return }
    hasPausedUpstream = true
    exchange.attempt.upstream?.pause()
  }

  func responseEnded(trailers: HeaderBlock?) {
    chain.stopRequest()
    if let trailers { chain.response.trailers = HeaderMap(trailers) }
    chain.receive(MessageParts(hasEnd: true), .response)
  }

  /// Sends the client the response parts that have passed all filters, and resumes a paused upstream once there is room.
  private func advanceResponse() {
    if chain.response.output.hasHead {
      guard releaseResponseHead() else { return chain.interrupt(.reply(.invalidFilterOutput)) }
    }
    let parts = chain.response.output.take()
    if let responseFraming, responseFraming != .none {
      responseBytes += UInt64(parts.body.count)
      guard responseFraming.fits(responseBytes, ends: parts.hasEnd) else {
        return chain.interrupt(.reply(.invalidFilterOutput))
      }
      if !parts.body.isEmpty { parts.body.withUnsafeBufferPointer { exchange.passOn(body: $0) } }
    }
    if parts.hasEnd { return exchange.endResponse(trailers: chain.response.trailers?.block) }
    guard hasPausedUpstream, takesResponseBody, (exchange.client?.pendingOutput ?? 0) < ProxyLimits.outputHighWater else {
      return
    }
    hasPausedUpstream = false
    exchange.attempt.upstream?.resume()
  }

  /// Sends the filtered head, framed for the filtered body. False if the head is invalid or the client is gone.
  private func releaseResponseHead() -> Bool {
    guard var head = response.take(), exchange.client != nil else { return false }
    let status = head.status
    guard chain.response.headers?.apply(to: &head) == true else { return false }
    if head.status != status { exchange.info.status = UInt16(head.status) }
    let isForHEAD = exchange.head.method == .head
    if head.status == 204 || head.status == 304 {
      head.removeBody()
    } else if !isForHEAD {
      let length = length(of: .response, announced: head.framing)
      if length != head.framing.byteCount || head.status != status { head.reframe(length: length) }
    }
    responseFraming = isForHEAD ? BodyFraming.none : head.framing
    exchange.send(filtered: &head, closing: closesConnection)
    return true
  }
}

extension BodyFraming {
  /// The body's length; nil if the head declares none.
  fileprivate var byteCount: UInt64? {
    switch self {
    case .none: 0
    case .length(let length): length
    case .chunked, .untilClose: nil
    }
  }

  /// Whether the body fits its declared length. Surplus bytes would be parsed as the connection's next message.
  fileprivate func fits(_ count: UInt64, ends: Bool) -> Bool { byteCount.map { ends ? count == $0 : count <= $0 } ?? true }
}
