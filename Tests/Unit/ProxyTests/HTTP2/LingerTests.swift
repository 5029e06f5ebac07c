import Glibc
import HTTP2
import HTTPCodec
import Networking
import Primitives
import SnapshotModel
import Testing

@testable import Proxy

@Suite("The end of an HTTP/2 connection", .serialized) struct LingerTests {
  /// The seconds of the FIN and of the close.
  private func run(delaysEnd: Bool = true, heardUntil: Int = 0, unacknowledged: (Int) -> Int) -> [Int] {
    var linger = Linger(stallLimit: .seconds(300), delaysEnd: delaysEnd, at: .zero)
    var times: [Int] = []
    for second in 0..<2000 {
      if second <= heardUntil { linger.hear(at: .zero + .seconds(second)) }
      let step = linger.look(at: .zero + .seconds(second), unacknowledgedBytes: unacknowledged(second))
      if step != .wait { times.append(second) }
      if step == .close { break }
    }
    return times
  }

  @Test func `a connection stays while its peer reads, and not for ever`() {
    #expect(run { _ in 0 } == [1, 30])
    #expect(run(delaysEnd: false) { _ in 0 } == [0, 30])
    #expect(run { max(0, 1000 - $0) } == [1001, 1030])
    #expect(run(heardUntil: 100) { _ in 0 } == [101, 130])
    #expect(run(heardUntil: .max) { _ in 0 } == [300])
    #expect(run { _ in 1 } == [300])
  }

  @Test func `an idle client that answers no ping gets the last GOAWAY of a node that stops`() async throws {
    let origin = Origin.text("here")
    let state = TestMesh(endpoints: [TestMesh.endpoint(origin.port)]).state()
    let runtime = try ProxyRuntime(workers: 1, serving: state)
    let wire = Wire.connect(port: await runtime.publish(state).address(of: TestMesh.client)?.port ?? 0)
    wire.send(RawHTTP2.request(RawHTTP2.get("/")))
    #expect(await blocking { RawHTTP2.outcome(wire) } == "200")
    async let isDrained = runtime.drain(within: .seconds(50))
    let rest = await blocking { wire.receiveAll() }
    wire.closeNow()
    #expect(await isDrained)
    #expect(Array(rest.utf8.suffix(17)) == RawHTTP2.frame(7, 0, 0, [0, 0, 0, 1, 0, 0, 0, 0]))
    await runtime.stop()
  }

  @Test func `a client that has sent GOAWAY gets all of a body that it reads late`() async throws {
    let body = [UInt8](repeating: 7, count: 1 << 20)
    let origin = Origin.http2 { peer, id in peer.respond(id, body: body) }
    let (count, _) = try await HTTP2UpstreamTests.mesh(origin.port).run { port in
      var limits = HTTP2Limits()
      limits.streamWindow = 2 << 20
      limits.connectionWindow = 2 << 20
      let client = HTTP2Peer.client(port: port, limits: limits)
      let id = client.open(HTTP2Peer.get())
      client.session.finishShutdown()
      client.pump { client in
        client.session.ping(1)
        poll(nil, 0, 10)
        return client.messages[id]?.isComplete == true
      }
      return client.messages[id]?.body.count
    }
    #expect(count == body.count)
  }
}
