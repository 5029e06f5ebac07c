import HTTP2
import HTTPCodec
import Networking
import Primitives

// The connection as its exchange uses it.
extension HTTP1Downstream: Downstream {
  func nextBodyEvent() throws(MessageError) -> BodyEvent {
    if decoder.isComplete { return .end }
    while true {
      if let input {
        let bytes = input.bytes
        var position = 0
        let event = try decoder.next(bytes.span, from: &position)
        if case .data(let range) = event {
          exchange?.requestBody(UnsafeBufferPointer(rebasing: bytes[range]))
          input.consume(position)
          return .data
        }
        input.consume(position)
        if event == .end { return .end }
      }
      guard fill() else {
        guard phase == .tunnel, peerClosed, !canRead else { return .needMore }
        try decoder.finish()
        return .end
      }
    }
  }

  var requestTrailers: HeaderBlock? { decoder.trailers }
  var requestIsComplete: Bool { decoder.isComplete }

  func interim(_ head: borrowing ResponseHead) {
    if output.pending < ProxyLimits.outputHighWater { writer.write(interim: head, into: &output.bytes) }
  }

  func respond(_ head: borrowing ResponseHead, closing: Bool) -> Int {
    let before = output.bytes.count
    writer.write(head, closing: closing, into: &output.bytes)
    if writer.endsWithConnection { stream.resetOnCrash() }
    return output.bytes.count - before
  }

  func write(_ body: UnsafeBufferPointer<UInt8>) {
    output.appendBody(body, chunked: writer.isChunked, to: stream)
  }

  func end(trailers: HeaderBlock?) {
    if writer.isChunked { ChunkedEncoder.writeEnd(trailers: trailers, into: &output.bytes) }
  }

  var pendingOutput: Int { output.pending }

  func touch() { if !isStalled { setDeadline(manager.streamIdleTimeout) } }

  func beginTunnel() {
    phase = .tunnel
    stream.resetOnCrash()
    decoder = BodyDecoder(.untilClose)
  }

  /// The exchange is over: the next request, or the end.
  func exchangeEnded(keepAlive: Bool) {
    guard phase == .exchange || phase == .tunnel else { return }
    isStalled = false
    // A half-closed client may have pipelined further requests.
    let hasMore = !peerClosed || peer != .gone && (canRead || input?.isEmpty == false)
    if keepAlive, decoder.isComplete, hasMore, !writer.endsWithConnection {
      if peer == .probed { peer = .halfClosed }
      phase = .head
      waitsSince = worker.loop.now
      setDeadline(caller.port.isDraining ? ProxyLimits.drainIdle : manager.idleTimeout)
      process()
    } else {
      beginClosing()
    }
  }

  func abort(_ code: HTTP2Code) {
    // What there is of an answer still goes out, as its framing shows that it is cut; but no client gets more time for that.
    if phase == .exchange, worker.loop.now < deadline, !writer.endsWithConnection { return exchangeEnded(keepAlive: false) }
    wasAborted = true
    close()
  }
}
