import HTTP2
import HTTPCodec
import Primitives

/// One request as the only stream of its connection.
package final class HTTP2Exchange: ClientExchange, HTTP2Events {
  private let session = HTTP2Session(.client)
  private let bodyBytesMax: Int
  private let cutsBody: Bool
  private var output: [UInt8] = []
  private var response = HTTPClient.Response(status: 0, headers: [])
  private var outcome: Result<HTTPClient.Response, ExchangeError>?

  /// Returns nil if the request contains bytes that would allow request splitting.
  package init?(_ request: HTTPClient.Request, _ rules: HTTPClient.Rules) {
    bodyBytesMax = rules.bodyBytesMax
    cutsBody = rules.cutsBody
    // The session takes a `RequestHead`, so write the request as HTTP/1.1 and parse it again.
    var options = RequestParser.Options()
    options.normalization = .none
    var parser = RequestParser(options: options)
    var head = RequestHead()
    guard let bytes = request.serialized,
      let used = try? parser.parse(bytes.span, from: 0, into: &head)
    else { return nil }
    head.setScheme(secure: request.url.isSecure)
    let body = bytes[used...]
    guard let stream = session.request(head, ends: body.isEmpty) else { return nil }
    if !body.isEmpty {
      _ = body.withUnsafeBufferPointer { session.write(stream, $0) }
      session.end(stream)
    }
    collect()
  }

  /// Collects the frames that the session generates itself at once, because they may end the connection.
  private func collect() { session.telling(self) { session.send(into: &output, upTo: .max) } }

  package func send(into output: inout [UInt8]) {
    output += self.output
    self.output = []
  }

  package func receive(
    _ bytes: UnsafeBufferPointer<UInt8>, now: Instant
  ) throws(ExchangeError) -> HTTPClient.Response? {
    session.telling(self) { try? session.receive(bytes, now: now) }
    collect()
    if outcome == nil, session.isFinished {
      throw ExchangeError("not an acceptable answer: \(session.failure?.reason.rawValue ?? "http2_protocol_violation")")
    }
    return try outcome?.get()
  }

  package func finish() throws(ExchangeError) -> HTTPClient.Response {
    let hasResponseHead = response.status != 0
    session.telling(self) { session.connectionLost() }
    guard let answer = try? outcome?.get() else {
      throw ExchangeError(hasResponseHead ? "the answer was cut" : "the connection ended without an answer")
    }
    return answer
  }

  // MARK: What the session tells

  package func responseArrived(_ stream: HTTP2Stream, ends: Bool, on session: HTTP2Session) {
    guard !stream.response.isInterim else { return }
    response.status = stream.response.status
    response.headers = stream.response.headers.plainFields
    if ends { settle(.success(response)) }
  }

  package func dataArrived(_ bytes: UnsafeBufferPointer<UInt8>, _ stream: HTTP2Stream, on session: HTTP2Session) {
    let room = bodyBytesMax - response.body.count
    response.body += bytes.prefix(room)
    session.consumed(stream, bytes.count)
    guard bytes.count > room else { return }
    settle(cutsBody ? .success(response) : .failure(ExchangeError(MessageError(.bodyTooLarge))))
  }

  package func messageEnded(_ stream: HTTP2Stream, hasTrailers: Bool, on session: HTTP2Session) {
    if hasTrailers { response.trailers = stream.trailers.plainFields }
    settle(.success(response))
  }

  package func streamClosed(_ stream: HTTP2Stream, _ end: HTTP2StreamEnd, on session: HTTP2Session) {
    settle(.failure(end.refusal.map { ExchangeError($0) } ?? ExchangeError("the server has reset the request: \(end.code)")))
  }

  private func settle(_ result: Result<HTTPClient.Response, ExchangeError>) { if outcome == nil { outcome = result } }

  package func canWrite(_ stream: HTTP2Stream, on session: HTTP2Session) {}
  package func requestArrived(_ stream: HTTP2Stream, ends: Bool, on session: HTTP2Session) {}
  package func requestRefused(_ stream: HTTP2Stream, error: MessageError, on session: HTTP2Session) {}
}
