import HTTP2
import HTTPCodec
import Testing

@Suite struct HTTP2LimitsTests {
  @Test func `A peer is allowed at least a hundred streams, as RFC 9113 recommends`() {
    #expect(HTTP2Limits().concurrentStreams >= 100)
    #expect(HTTP2Limits.mesh.concurrentStreams >= 100)
  }

  private func answer(_ bytes: Int, _ limits: HTTP2Limits) throws -> (Pair, Int32) {
    let pair = Pair(client: limits, server: limits)
    var head = ResponseHead()
    head.begin(status: 200, framing: .none)
    head.headers.add(try #require(HeaderName("x-long")), String(repeating: "a", count: bytes))
    let answer = head
    pair.server.recorder.onRequest = { stream, session in session.respond(stream, answer, ends: true) }
    let stream = try #require(pair.client.session.request(request("GET /"), ends: true))
    let id = stream.id
    pair.run()
    return (pair, id)
  }

  @Test func `An answer's head passes between nodes up to their limit, and is refused above it`() throws {
    for bytes in [60_000, 66_000, 75_000] {
      let (pair, id) = try answer(bytes, .mesh)
      #expect(pair.client.seen.contains(.response(id, 200, ends: true)), "\(bytes)")
    }
    let (pair, id) = try answer(HTTP2Limits.mesh.message.headBytes, .mesh)
    #expect(pair.client.recorder.refusals == [id: .headTooLarge])
    #expect(pair.client.session.openStreams == 0)
  }

  @Test func `An answer whose head cannot be sent ends its stream`() throws {
    var limits = HTTP2Limits.mesh
    limits.sentHeadBytes = 10_000
    let (pair, id) = try answer(20_000, limits)
    #expect(pair.client.seen.contains(.closed(id, .internalError, isNotProcessed: false)))
    #expect(pair.client.session.openStreams == 0 && pair.server.session.openStreams == 0)
  }
}
