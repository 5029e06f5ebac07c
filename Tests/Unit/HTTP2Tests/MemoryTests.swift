import HTTP2
import HTTPCodec
import Testing

/// What connections hold.
@Suite struct MemoryTests {
  @Test func `A session lets its receiver go when the connection is lost`() {
    let session = HTTP2Session(.server)
    session.events = Recorder()
    weak let receiver = session.events
    #expect(receiver != nil)
    session.connectionLost()
    #expect(receiver == nil)
  }

  @Test func `Responses that a client does not read keep their streams open`() {
    let side = Side.server()
    side.recorder.onRequest = { stream, session in session.respond(stream, response(204), ends: true) }
    for i in 0..<150 { side.take(Frame.headers(UInt32(2 * i + 1), Frame.get)) }
    #expect(side.recorder.requests.count == 100)
    #expect(side.frames().filter { $0.code == HTTP2Code.refusedStream.rawValue }.count == 50)
    #expect(side.session.openStreams == 0)
  }

  @Test func `A client that resets its streams and never reads their responses is let go`() {
    let side = Side.server()
    let long = response(200, [("x-long", String(repeating: "a", count: 50_000))])
    side.recorder.onRequest = { stream, session in session.respond(stream, long, ends: true) }
    var id: UInt32 = 1
    while id < 2000, side.take(Frame.headers(id, Frame.get) + Frame.reset(id), at: Double(id)) == nil { id += 2 }
    #expect(side.session.failure?.reason == .tooManyAcknowledgements)
    #expect(side.recorder.requests.count * 50_000 < 2 * HTTP2Limits().connectionSendBuffer)
  }

  @Test func `Old streams are found among thousands that came and went`() throws {
    let pair = Pair()
    var lasting: [HTTP2Stream] = []
    pair.server.recorder.onEnd = { stream, session in session.respond(stream, response(204), ends: true) }
    for i in 0..<2000 {
      let stream = try #require(pair.client.session.request(request("POST /"), ends: i % 50 != 0))
      if i % 50 == 0 { lasting.append(stream) }
      pair.run()
    }
    #expect(pair.server.session.openStreams == 40)
    for stream in lasting {
      _ = pair.client.write(stream, Frame.bytes(UInt32(stream.id)))
      pair.client.session.end(stream)
    }
    pair.run()
    #expect(lasting.allSatisfy { pair.server.recorder.bodies[$0.id] == Frame.bytes(UInt32($0.id)) })
    #expect(pair.server.session.openStreams == 0 && pair.client.session.openStreams == 0)
  }
}
