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

  private func dataLengths(streams: Int, peerAllows: UInt32, limits: HTTP2Limits = .mesh, upTo limit: Int = 131_072) throws
    -> [Int]
  {
    let client = Side.client(limits: limits, settings: [(4, 1 << 20), (5, peerAllows)])
    // WINDOW_UPDATE of the connection, by 16 MiB.
    client.take([0, 0, 4, 8, 0, 0, 0, 0, 0, 1, 0, 0, 0])
    let opened = try (0..<streams).map { _ in try #require(client.session.request(request("POST /"), ends: false)) }
    _ = client.flush()
    for stream in opened { _ = client.write(stream, Array(repeating: 1, count: 200_000)) }
    return SentFrame.all(client.flush(upTo: limit)).map(\.payload.count)
  }

  @Test func `A frame is long only where both sides allow it, and within its stream's share of the write`() throws {
    #expect(try dataLengths(streams: 1, peerAllows: 1 << 20) == [131_072])
    #expect(try dataLengths(streams: 1, peerAllows: 16_384).max() == 16_384)
    #expect(try dataLengths(streams: 1, peerAllows: 1 << 20, limits: .upstream).max() == 16_384)
    #expect(try dataLengths(streams: 4, peerAllows: 1 << 20).max() == 32_768)
    #expect(try dataLengths(streams: 1, peerAllows: 1 << 20, upTo: 1300) == [1300])
  }

  @Test func `A frame above the announced size ends the connection`() {
    let unknownFrame: [UInt8] = [0xEE, 0, 0, 0, 0, 0]
    #expect(Side.server(limits: .mesh).take([2, 0, 0] + unknownFrame) == nil)
    #expect(Side.server(limits: .mesh).take([2, 0, 1] + unknownFrame)?.code == .frameSizeError)
    #expect(Side.server(limits: .downstream).take([0, 0x40, 1] + unknownFrame)?.code == .frameSizeError)
  }

  @Test func `An answer whose head cannot be sent ends its stream`() throws {
    var limits = HTTP2Limits.mesh
    limits.sentHeadBytes = 10_000
    let (pair, id) = try answer(20_000, limits)
    #expect(pair.client.seen.contains(.closed(id, .internalError, isNotProcessed: false)))
    #expect(pair.client.session.openStreams == 0 && pair.server.session.openStreams == 0)
  }
}
