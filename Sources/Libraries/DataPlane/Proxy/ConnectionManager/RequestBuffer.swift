import HTTPCodec
import Networking
import Traffic

/// Envoy's `buffer` filter for one request: limits the size of the body, and gives a chunked body a `content-length`.
///
/// Only a chunked body is buffered, and only while the node's memory budget has room for it. Otherwise the body is forwarded in
/// chunks, and the request fails once the body exceeds the limit.
final class RequestBuffer {
  private unowned let exchange: Exchange
  private var limit = UInt64.max
  /// The exchange's next step, while the body is awaited.
  private var continuation: (() -> Void)?

  init(of exchange: Exchange) { self.exchange = exchange }

  static let refusal = ProxyReply(
    LocalReply(status: 413, body: "Payload Too Large", flags: [], details: "request_payload_too_large"))

  var isHolding: Bool { continuation != nil }
  var isOverLimit: Bool { exchange.info.requestBodyBytes > limit }

  /// Applies a limit to the body. Returns false if the request has been refused, or is held until `next` is called.
  ///
  /// - Parameter next: nil where the request cannot wait.
  func admit(upTo bytes: UInt64?, then next: (() -> Void)?) -> Bool {
    guard let bytes, !exchange.head.wantsUpgrade else { return true }
    limit = min(limit, bytes)
    let announced: UInt64 = if case .length(let length) = exchange.head.framing { length } else { 0 }
    if announced > limit || isOverLimit {
      exchange.reply(Self.refusal)
      return false
    }
    guard exchange.head.framing == .chunked, !exchange.isGRPC, exchange.filters == nil, exchange.body.isReplayable else {
      return true
    }
    if exchange.body.hasEnded {
      announceLength()
      return true
    }
    guard let next, exchange.keepBody(of: 1) else { return true }
    continuation = next
    if exchange.head.expectsContinue, exchange.head.headers.contains(.expect) {
      exchange.head.headers.remove(.expect)
      exchange.client?.sendContinue()
    }
    // An earlier pause may have stopped the reading.
    exchange.worker.loop.schedule(after: .zero) { [weak self] in
      guard let self, isHolding else { return }
      let exchange = exchange
      exchange.pumpRequestBody()
      exchange.client?.flush()
    }
    return false
  }

  /// Resumes the request once its body is complete or too large to buffer.
  func bodyMoved() {
    guard isHolding, exchange.body.hasEnded || !exchange.holdBody() else { return }
    if exchange.body.hasEnded { announceLength() }
    let next = continuation.take()
    next?()
  }

  func cancel() { continuation = nil }

  private func announceLength() {
    if exchange.client?.requestTrailers == nil { exchange.head.reframe(length: UInt64(exchange.body.replay.count)) }
  }
}
