import HTTP2
import Primitives
import Testing

@Suite struct WindowGrowthTests {
  /// An upload between nodes, by a sender that always has more.
  private final class Upload {
    let client = Side(.client, limits: .mesh)
    let server: Side
    let stream: HTTP2Stream
    var seconds = 1.0

    init(roundTrip: Double = 0.001, to limits: HTTP2Limits = .mesh) throws {
      server = Side(.server, limits: limits)
      server.session.advance(to: .zero + .seconds(seconds))
      client.take(server.flush())
      seconds += roundTrip
      server.take(client.flush(), at: seconds)
      client.take(server.flush())
      stream = try #require(client.session.request(request("POST /"), ends: false))
    }

    /// Returns the bytes of each window. Those of one window arrive in sixteen parts, spread over `time`.
    func move(mebibytes: Int, eachTaking time: Double) throws -> [Int] {
      var trips: [Int] = []
      while trips.reduce(0, +) < mebibytes << 20 {
        trips.append(try trip(taking: time))
        try #require(trips.last != 0)
      }
      return trips
    }

    func trip(taking time: Double) throws -> Int {
      _ = client.write(stream, Array(Self.supply[stream.pending...]))
      let sent = client.flush(upTo: .max)
      for part in 0..<16 {
        seconds += time / 16
        let failure = server.take(Array(sent[(part * sent.count / 16)..<((part + 1) * sent.count / 16)]), at: seconds)
        try #require(failure == nil)
      }
      client.take(server.flush(), at: seconds)
      return server.recorder.bodies.removeValue(forKey: 1)?.count ?? 0
    }

    private static let supply = [UInt8](repeating: 1, count: 3 << 20)
  }

  @Test(arguments: [0.001, 0.08])
  func `A fast stream gets up to 2 MiB a round trip, and a reader that stalls then is sent no more`(roundTrip: Double) throws {
    let upload = try Upload(roundTrip: roundTrip)
    let trips = try upload.move(mebibytes: 80, eachTaking: 2 * roundTrip)
    #expect(trips.suffix(4).allSatisfy { $0 >= 1 << 20 })
    upload.server.recorder.consumesAtOnce = false
    #expect(try upload.trip(taking: 0.01) <= 2 << 20)
    #expect(try upload.trip(taking: 0.01) == 0)
  }

  @Test func `What a kernel buffers for a stalled reader widens no window`() throws {
    #expect(try Upload().move(mebibytes: 7, eachTaking: 0.001).allSatisfy { $0 <= 256 << 10 })
  }

  @Test func `A full line gets no longer queue`() throws {
    #expect(try Upload().move(mebibytes: 20, eachTaking: 0.03).allSatisfy { $0 <= 256 << 10 })
  }

  @Test func `A slow reader that takes its bytes in bursts widens no window`() throws {
    let upload = try Upload()
    for _ in 0..<20 {
      #expect(try upload.move(mebibytes: 1, eachTaking: 0.001).allSatisfy { $0 <= 256 << 10 })
      upload.seconds += 1
    }
  }

  @Test func `A stream that turns slow returns to its first window`() throws {
    let upload = try Upload()
    #expect(try upload.move(mebibytes: 20, eachTaking: 0.001).contains { $0 > 256 << 10 })
    #expect(try upload.move(mebibytes: 20, eachTaking: 1).suffix(10).allSatisfy { $0 <= 256 << 10 })
  }

  @Test func `A client outside the mesh keeps the window that was announced`() throws {
    #expect(try Upload(to: .downstream).move(mebibytes: 20, eachTaking: 0.001).allSatisfy { $0 <= 256 << 10 })
  }
}
