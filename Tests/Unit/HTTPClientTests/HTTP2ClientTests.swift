import HTTP2
import HTTPCodec
import Primitives
import Testing

@testable import HTTPClient
@testable import Networking

/// Requests over HTTP/2, with prior knowledge and by agreement in TLS.
@Suite struct HTTP2ClientTests {
  /// Answers a request with its own body, in two parts, and a trailer.
  private final class Echo: HTTP2Events {
    private var body: [UInt8] = []
    private var isReset = false

    init(resets: Bool = false) { isReset = resets }

    func requestArrived(_ stream: HTTP2Stream, ends: Bool, on session: HTTP2Session) {
      if isReset { return session.reset(stream, .refusedStream) }
      if ends { answer(stream, session) }
    }
    func dataArrived(_ bytes: UnsafeBufferPointer<UInt8>, _ stream: HTTP2Stream, on session: HTTP2Session) {
      body += bytes
      session.consumed(stream, bytes.count)
    }
    func messageEnded(_ stream: HTTP2Stream, hasTrailers: Bool, on session: HTTP2Session) { answer(stream, session) }

    private func answer(_ stream: HTTP2Stream, _ session: HTTP2Session) {
      var head = ResponseHead()
      head.begin(status: 200, framing: .chunked)
      if let name = HeaderName("x-target") { head.headers.add(name, stream.request.headers.copy(stream.request.target)) }
      session.respond(stream, head, ends: false)
      _ = body.withUnsafeBufferPointer { session.write(stream, $0) }
      var trailers = HeaderBlock()
      if let name = HeaderName("grpc-status") { trailers.add(name, "0") }
      session.end(stream, trailers: trailers)
    }

    func requestRefused(_ stream: HTTP2Stream, error: MessageError, on session: HTTP2Session) {}
    func responseArrived(_ stream: HTTP2Stream, ends: Bool, on session: HTTP2Session) {}
    func streamClosed(_ stream: HTTP2Stream, _ end: HTTP2StreamEnd, on session: HTTP2Session) {}
    func canWrite(_ stream: HTTP2Stream, on session: HTTP2Session) {}
  }

  private static func serve(_ connection: TestServer.Connection, resets: Bool = false) {
    let session = HTTP2Session(.server)
    let events = Echo(resets: resets)
    session.events = events
    while true {
      let bytes = connection.read()
      guard !bytes.isEmpty else { break }
      _ = bytes.withUnsafeBufferPointer { try? session.receive($0, now: EventLoop.monotonicNow()) }
      var output: [UInt8] = []
      session.send(into: &output)
      guard connection.write(output) else { break }
    }
    session.connectionLost()
  }

  private var rules: HTTPClient.Rules {
    var rules = HTTPClient.Rules()
    rules.version = .http2
    return rules
  }

  @Test func `a body larger than a window goes there and back, with a trailer behind it`() async throws {
    let server = try TestServer(nil, protocols: []) { Self.serve($0) }
    defer { server.stop() }
    let body = (0..<300_000).map { UInt8(truncatingIfNeeded: $0) }
    let request = HTTPClient.Request(
      try HTTPURL(parsing: "http://127.0.0.1:\(server.port)/a/../b?c"), method: "POST", body: body)
    let response = try await Asking.send(request, rules).get()
    #expect(response.status == 200 && response.body == body && response.header("grpc-status") == "0")
    #expect(response.header("x-target") == "/b?c", "servers of ours make paths canonical")
    var small = rules
    small.bodyBytesMax = 1000
    Asking.expect(try await Asking.send(request, small), failsWith: "body_too_large")
    small.cutsBody = true
    #expect(try await Asking.send(request, small).get().body == Array(body.prefix(1000)))
  }

  @Test func `over TLS the server has to agree`() async throws {
    let signer = try TestSigner()
    var rules = rules
    rules.trust = .authorities([signer.certificate])
    let identity = try signer.server("IP:127.0.0.1")
    let willing = try TestServer(identity, protocols: ["h2"]) { Self.serve($0) }
    defer { willing.stop() }
    let request = HTTPClient.Request(try HTTPURL(parsing: "https://127.0.0.1:\(willing.port)/"))
    #expect(try await Asking.send(request, rules).get().status == 200)
    let other = try TestServer(identity, protocols: []) { _ = $0.read() }
    defer { other.stop() }
    let second = HTTPClient.Request(try HTTPURL(parsing: "https://127.0.0.1:\(other.port)/"))
    Asking.expect(try await Asking.send(second, rules), failsWith: "does not speak HTTP/2")
  }

  @Test func `a server that resets, speaks HTTP/1 or says nothing is told apart`() async throws {
    let cases: [(@Sendable (TestServer.Connection) -> Void, String)] = [
      ({ Self.serve($0, resets: true) }, "REFUSED_STREAM"),
      (
        {
          $0.write(Array("HTTP/1.1 400 Bad Request\r\ncontent-length: 0\r\n\r\n".utf8))
          while !$0.read().isEmpty {}
        }, "not an acceptable answer: http2_"
      ),
      ({ _ = $0.read() }, "ended without an answer"),
    ]
    for (serve, reason) in cases {
      let server = try TestServer(nil, protocols: [], serve: serve)
      defer { server.stop() }
      let request = HTTPClient.Request(try HTTPURL(parsing: "http://127.0.0.1:\(server.port)/"))
      Asking.expect(try await Asking.send(request, rules), failsWith: reason)
    }
  }
}
