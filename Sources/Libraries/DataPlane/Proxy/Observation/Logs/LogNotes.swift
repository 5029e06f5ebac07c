import HTTPCodec
import Networking
import Primitives

/// Values for access logs that are gone by a request's end. Kept only where a log asks for them.
final class LogNotes {
  private(set) var sendBegan: Instant?
  var sendEnded: Instant?
  private(set) var responseBegan: Instant?
  private(set) var responseEnded: Instant?
  private(set) var answerBegan: Instant?
  var response: HeaderBlock?
  private(set) var trailers: HeaderBlock?
  private(set) var isUpstreamHTTP2: Bool?
  private(set) var upstreamTLS: TLSSession?
  var properties: StreamProperties?

  func sends(on upstream: any Upstream, at now: Instant, isWhole: Bool) {
    sendBegan = now
    sendEnded = isWhole ? now : nil
    isUpstreamHTTP2 = upstream.isHTTP2
    upstreamTLS = upstream.tls
  }

  func answers(with headers: HeaderBlock, at now: Instant, isUpstreams: Bool) {
    response = headers
    answerBegan = now
    if isUpstreams { responseBegan = now }
  }

  func ends(with trailers: HeaderBlock?, at now: Instant) {
    self.trailers = trailers
    responseEnded = now
  }
}
