import HTTPCodec
import Primitives

/// Encodes one request and parses its response, without using a socket or a clock.
package protocol ClientExchange {
  /// Appends what can be sent now.
  mutating func send(into output: inout [UInt8])
  /// The answer, once it is whole; nil while more is needed.
  mutating func receive(_ bytes: UnsafeBufferPointer<UInt8>, now: Instant) throws(ExchangeError) -> HTTPClient.Response?
  /// Returns the response whose body is delimited by the end of the connection.
  mutating func finish() throws(ExchangeError) -> HTTPClient.Response
}

/// The reason why the received bytes are not a valid response.
package struct ExchangeError: Error, Hashable, Sendable {
  package let reason: String
  init(_ reason: String) { self.reason = reason }
  init(_ error: MessageError) { reason = "not an acceptable answer: \(error.reason.rawValue)" }
}

/// One HTTP/1.1 request and its response.
package struct HTTP1Exchange: ClientExchange {
  private var request: [UInt8]
  private let method: HTTPMethod
  private let bodyBytesMax: Int
  private let cutsBody: Bool
  private var parser = ResponseParser()
  private var head = ResponseHead()
  /// Nil until the head of the final response has arrived.
  private var decoder: BodyDecoder?
  private var buffer: [UInt8] = []
  private var body: [UInt8] = []

  /// Returns nil if the request contains bytes that would allow request splitting.
  package init?(_ request: HTTPClient.Request, _ rules: HTTPClient.Rules) {
    guard let bytes = request.serialized else { return nil }
    self.request = bytes
    method = request.method == "HEAD" ? .head : .get
    bodyBytesMax = rules.bodyBytesMax
    cutsBody = rules.cutsBody
  }

  /// A request without TLS as a proxy takes it: with the whole URL as its target (RFC 9112 3.2.2).
  init?(_ request: HTTPClient.Request, _ rules: HTTPClient.Rules, through proxy: ForwardProxy) {
    var request = request
    request.headers += proxy.credentials
    self.init(request, rules)
    self.request.insert(contentsOf: "http://\(request.url.authority)".utf8, at: request.method.utf8.count + 1)
  }

  /// The request for a tunnel (RFC 9110 9.3.6). Its response ends with the head.
  init(connectTo url: HTTPURL, through proxy: ForwardProxy) {
    let target = url.host.contains(":") ? "[\(url.host)]:\(url.port)" : "\(url.host):\(url.port)"
    let fields = ([HTTPField("host", target), HTTPField("user-agent", "mesh-node")] + proxy.credentials)
    request = Array("CONNECT \(target) HTTP/1.1\r\n\(fields.map { "\($0.name): \($0.value)\r\n" }.joined())\r\n".utf8)
    method = .head
    bodyBytesMax = 0
    cutsBody = true
  }

  package mutating func send(into output: inout [UInt8]) {
    output += request
    request = []
  }

  package mutating func receive(
    _ bytes: UnsafeBufferPointer<UInt8>, now: Instant
  ) throws(ExchangeError) -> HTTPClient.Response? {
    buffer += bytes
    do throws(MessageError) {
      while decoder == nil {
        let received = buffer
        guard let used = try parser.parse(received.span, from: 0, answering: method, into: &head) else { return nil }
        buffer.removeFirst(used)
        if !head.isInterim { decoder = BodyDecoder(head.framing) }
      }
      return try readBody() ? response : nil
    } catch { throw ExchangeError(error) }
  }

  package mutating func finish() throws(ExchangeError) -> HTTPClient.Response {
    guard decoder != nil else {
      throw ExchangeError(buffer.isEmpty ? "the connection ended without an answer" : "the answer was cut")
    }
    do throws(MessageError) { try decoder?.finish() } catch { throw ExchangeError("the answer was cut") }
    return response
  }

  /// Reads the available body bytes. Returns true when the body is complete or has reached its limit.
  private mutating func readBody() throws(MessageError) -> Bool {
    guard var decoder else { return false }
    defer { self.decoder = decoder }
    let received = buffer
    buffer = []
    var position = 0
    while true {
      switch try decoder.next(received.span, from: &position) {
      case .data(let range):
        let room = bodyBytesMax - body.count
        body += received[range].prefix(room)
        guard range.count > room else { continue }
        guard cutsBody else { throw MessageError(.bodyTooLarge) }
        return true
      case .needMore: return false
      case .end: return true
      }
    }
  }

  private var response: HTTPClient.Response {
    HTTPClient.Response(
      status: head.status, headers: head.headers.plainFields, body: body, trailers: decoder?.trailers?.plainFields ?? [])
  }
}
