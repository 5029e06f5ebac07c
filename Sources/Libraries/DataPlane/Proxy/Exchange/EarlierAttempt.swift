import HTTPCodec

/// An attempt whose node is silent, while its request is tried elsewhere too. The first answer wins.
final class EarlierAttempt: UpstreamObserver {
  let attempt: Exchange.Attempt
  /// Keeps the attempt counted at the balancer.
  private(set) var lease: EndpointLease
  private let exchange: Exchange
  private let upstream: HTTP2Upstream

  init(of exchange: Exchange, on upstream: HTTP2Upstream, _ lease: EndpointLease) {
    self.exchange = exchange
    self.upstream = upstream
    self.lease = lease
    attempt = exchange.attempt
    upstream.report(to: self)
  }

  /// Lets the exchange hear the upstream again.
  func handBack() { upstream.report(to: exchange) }

  func cancel() {
    upstream.cancel()
    lease.endAttempt()
  }

  func upstreamResponded(_ head: inout ResponseHead) {
    exchange.resume(self)
    exchange.upstreamResponded(&head)
  }

  func upstreamFailed(_ failure: UpstreamFailure) {
    lease.endAttempt()
    exchange.forget(self)
  }

  func flushClient() { exchange.flushClient() }

  var hasOtherEndpoint: Bool { exchange.hasOtherEndpoint }
  func upstreamIsLate(_ silence: Silence) {}
  func upstreamConnected(_ upstream: any Upstream) {}
  func upstreamInterim(_ head: inout ResponseHead) {}
  func upstreamBody(_ bytes: UnsafeBufferPointer<UInt8>) {}
  func upstreamEnded(trailers: HeaderBlock?) {}
  func upstreamCanTakeMore() {}
}
