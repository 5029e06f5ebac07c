import HTTP2
import HTTPCodec
import Primitives
import Testing

/// What HPACK makes of the heads that a session sends (RFC 7541).
@Suite struct HPACKTests {
  /// The header block of the last of so many requests.
  private func lastBlock(of count: Int, _ fields: (Int) -> [(String, String)]) throws -> [UInt8] {
    let pair = Pair()
    pair.server.recorder.onRequest = { stream, session in session.respond(stream, response(204), ends: true) }
    var block: [UInt8] = []
    for i in 0..<count {
      let id = try #require(pair.client.session.request(request("GET /", fields(i)), ends: true)).id
      let bytes = pair.client.flush()
      block = try #require(SentFrame.all(bytes).last).payload
      pair.server.take(bytes)
      pair.run()
      #expect(pair.server.recorder.lines[id] == fields(i).map { "\($0.0.lowercased()): \($0.1)" })
    }
    return block
  }

  @Test func `A repeated field takes one byte, however many others come and go beside it`() throws {
    let repeated = (1...10).map { ("X-Field-\($0)", String(repeating: "v", count: 40)) }
    let alone = try lastBlock(of: 3) { _ in repeated }
    #expect(alone.count == 16)
    #expect(try lastBlock(of: 300) { repeated + [("x-trace", "\(1_000_000_000 + $0)")] }.count <= alone.count + 13)
  }

  @Test(arguments: ["authorization", "proxy-authorization", "cookie"])
  func `A credential never enters the table, and proxies are told so`(_ name: String) throws {
    let block = try lastBlock(of: 5) { _ in [(name, "secret")] }
    #expect(block.suffix(7) == [6] + Array("secret".utf8))
    #expect(block[block.count - 9] == 0x1F)
  }

  @Test(arguments: ["x-api-key", "cookie"]) func `A field that came as never indexed goes on so`(name: String) throws {
    let server = Side.server()
    let secret = String(repeating: "s", count: 30)
    let field = [0x10] + Frame.string(Array(name.utf8)) + Frame.string(Array(secret.utf8))
    server.take(Frame.frame(1, flags: Frame.endHeaders | Frame.endStream, stream: 1, Frame.block(Frame.get) + field + field))
    let head = try #require(server.recorder.requests[1])
    let pair = Pair()
    for _ in 0..<3 {
      _ = pair.client.session.request(head, ends: true)
      let block = try #require(pair.client.frames().last).payload
      #expect(String(decoding: block, as: UTF8.self).contains(secret))
    }
  }

  @Test func `A cookie of 9,000 bytes takes less than the 8 KiB that nginx allows`() throws {
    #expect(try lastBlock(of: 1) { _ in [("cookie", String(repeating: "a1b2", count: 2250))] }.count < 8192)
  }

  @Test func `Fields arrive unchanged while both tables fill and evict`() throws {
    var random = SeededGenerator(seed: 1)
    let heads = (0..<400).map { _ in
      (0..<6).map { _ in ("X-\(random.index(below: 12))", String(repeating: "v", count: 1 + 90 * random.index(below: 9))) }
    }
    _ = try lastBlock(of: heads.count) { heads[$0] }
  }

  @Test func `Every final status arrives as itself`() throws {
    let pair = Pair()
    for status in 200..<600 {
      pair.server.recorder.onRequest = { stream, session in session.respond(stream, response(status), ends: true) }
      let id = try #require(pair.client.session.request(request("GET /"), ends: true)).id
      pair.run()
      #expect(pair.client.recorder.responses[id]?.status == status)
    }
  }

  @Test func `A smaller table of the peer is announced once, with the smallest size that it had`() throws {
    let side = Side.client()
    side.take(Frame.settings([(1, 0)]) + Frame.settings([(1, 100)]))
    for start in [[0x20, 0x3F, 100 - 31, 0x82], [0x82]] as [[UInt8]] {
      _ = side.session.request(request("GET /"), ends: true)
      #expect(try #require(side.frames().last).payload.starts(with: start))
    }
  }

  @Test func `A value that nghttp2 would refuse for its length is sent in Huffman code`() throws {
    let pair = Pair(client: .mesh, server: .mesh)
    var head = request("GET /")
    let value = String(repeating: "a1/Z~", count: 14_000)
    head.headers.add(try #require(HeaderName("x-long")), value)
    #expect(head.fitsHPACK)
    _ = pair.client.session.request(head, ends: true)
    let bytes = pair.client.flush()
    #expect(bytes.count < 65_536)
    pair.server.take(bytes)
    #expect(pair.server.recorder.lines[1] == ["x-long: " + value])
  }
}
