import Primitives
import Testing

@testable import HTTPServer

/// Who gives way at a small server that is full.
@Suite struct ConnectionSharesTests {
  private struct Server {
    var shares: ConnectionShares<Int, Int>
    var open: [Int: Int] = [:]
    private var next = 0

    init(endsServed: Bool = true) {
      shares = ConnectionShares(connectionsMax: 16, waitingPerSourceMax: 4, endsServed: endsServed)
    }

    /// Returns the connection, unless it is refused.
    @discardableResult mutating func connect(from source: Int, asks: Bool = false) -> Int? {
      switch shares.admission(from: source) {
      case .refused: return nil
      case .replacing(let other): close(other)
      case .granted: break
      }
      next += 1
      open[next] = source
      shares.add(next, from: source)
      if asks { shares.noteRequest(on: next) }
      return next
    }

    mutating func close(_ id: Int) {
      open[id] = nil
      shares.remove(id)
    }
  }

  @Test func `a silent source keeps only its newest connections`() {
    var server = Server()
    for _ in 0..<100 { server.connect(from: 1) }
    #expect(server.open.keys.sorted() == [97, 98, 99, 100])
  }

  @Test func `among many silent sources the oldest connection goes`() {
    var server = Server()
    for source in 1...100 { server.connect(from: source) }
    #expect(server.open.keys.sorted() == Array(85...100))
  }

  @Test(arguments: [true, false]) func `one source may have all watches until another comes`(endsServed: Bool) {
    var server = Server(endsServed: endsServed)
    for _ in 0..<20 { server.connect(from: 1, asks: true) }
    #expect(server.open.keys.sorted() == Array(1...16))
    let other = server.connect(from: 2)
    server.connect(from: 1)
    #expect((other.flatMap { server.open[$0] } == 2) == endsServed)
  }

  @Test func `a new source always gets in, and the limit holds`() {
    var (server, random) = (Server(), SeededGenerator(seed: 27))
    for _ in 0..<2_000 {
      let source = random.index(below: 6)
      let isNew = !server.open.values.contains(source)
      let admitted = server.connect(from: source, asks: random.index(below: 2) == 0)
      #expect((admitted != nil || !isNew) && server.open.count <= 16)
      if random.index(below: 3) == 0 { server.close(server.open.keys.sorted()[random.index(below: server.open.count)]) }
    }
  }
}
