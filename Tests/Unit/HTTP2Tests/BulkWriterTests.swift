import HTTP2
import Testing

@Suite struct BulkWriterTests {
  private static let piece = (0..<127 * 1024).map { UInt8($0 % 251) }

  /// Starts an upload between nodes whose writer always has another piece.
  private func upload(on pair: Pair) throws -> HTTP2Stream {
    let stream = try #require(pair.client.session.request(request("POST /"), ends: false))
    pair.server.take(pair.client.flush())
    pair.client.recorder.onWritable = { stream, session in _ = Self.piece.withUnsafeBufferPointer { session.write(stream, $0) }
    }
    #expect(!pair.client.write(stream, Self.piece))
    return stream
  }

  @Test(arguments: [2_000, 60_000, 120_000])
  func `After one piece was split, the next leaves whole`(room: Int) throws {
    let pair = Pair(client: .mesh, server: .mesh)
    let stream = try upload(on: pair)
    let writes = [room, Self.piece.count, Self.piece.count].map { pair.client.flush(upTo: $0) }
    #expect(writes.map(\.count) == [room, Self.piece.count - room, Self.piece.count].map { $0 + 9 })
    #expect(pair.server.take(writes.flatMap { $0 }) == nil)
    #expect(pair.server.recorder.bodies[stream.id] == Self.piece + Self.piece)
  }

  @Test func `A short call leaves with the next write`() throws {
    let pair = Pair(client: .mesh, server: .mesh)
    _ = try upload(on: pair)
    let call = try #require(pair.client.session.request(request("POST /"), ends: false))
    #expect(pair.client.write(call, [1, 2, 3]))
    pair.server.take(pair.client.flush(upTo: Self.piece.count))
    #expect(pair.server.recorder.bodies[call.id] == [1, 2, 3])
  }

  @Test func `A stream keeps no buffer of the connection that is far larger than its piece`() throws {
    let pair = Pair(client: .mesh, server: .mesh)
    let stream = try #require(pair.client.session.request(request("POST /"), ends: false))
    pair.server.take(pair.client.flush())
    let piece = Array(Self.piece.prefix(20_000))
    var output: [UInt8] = []
    // The second piece leaves in the buffer that the stream has kept.
    for capacity in [Self.piece.count, 0] {
      output = []
      output.reserveCapacity(capacity)
      #expect(pair.client.write(stream, piece))
      pair.client.session.send(into: &output)
      #expect(pair.server.take(output) == nil)
    }
    #expect(output.capacity < 3 * piece.count)
    #expect(pair.server.recorder.bodies[stream.id] == piece + piece)
  }
}
