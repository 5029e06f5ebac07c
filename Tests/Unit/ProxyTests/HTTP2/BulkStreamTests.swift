import HTTPCodec
import Networking
import Primitives
import Testing

@testable import Proxy

/// Calls beside a download between two nodes.
@Suite struct BulkStreamTests {
  private func isBulk(_ steps: [(milliseconds: Int, bytes: Int)]) -> Bool {
    var meter = BulkMeter()
    return steps.map { meter.count($0.bytes, at: Instant.zero + .milliseconds($0.milliseconds)) }.contains(true)
  }

  @Test func `only a stream that is both long and busy is bulk`() {
    #expect(isBulk((0..<5).map { (130 * $0, 33_000) }))
    #expect(!isBulk((0..<100).map { (2 * $0, 1_000_000) }), "a short download on a fast line")
    #expect(!isBulk((0..<1000).map { (100 * $0, 1000) }), "a session that says little at a time")
    #expect(!isBulk((0..<10).map { (5000 * $0, 100_000) }), "a session with pauses between its answers")
  }

  @Test func `calls beside a download get a connection of their own, and none of them fails`() async throws {
    let authority = try MeshHopTests.Authority("n1")
    let bundle = try MeshHopTests.bundle(authority)
    let origin = Origin { _, wire in
      while case let request = wire.receive(until: "\r\n\r\n"), !request.isEmpty {
        guard request.hasPrefix("GET /download") else {
          wire.send("HTTP/1.1 204 No Content\r\n\r\n")
          continue
        }
        wire.send("HTTP/1.1 200 OK\r\nContent-Length: 1000000000000\r\n\r\n")
        while wire.send([UInt8](repeating: 1, count: 65_536)) {}
      }
    }
    let serverState = MeshHopTests.server(origin.port, try authority.identity("reviews", bundle: bundle))
    let far = try ProxyRuntime(workers: 1, serving: serverState)
    let meshPort = await far.publish(serverState).address(of: .meshInbound)?.port ?? 0
    let clientState = MeshHopTests.client(meshPort, origin.port, try authority.identity("client", bundle: bundle))
    let near = try ProxyRuntime(workers: 1, serving: clientState)
    let port = await near.publish(clientState).address(of: TestMesh.client)?.port ?? 0
    let download = Wire.connect(port: port)
    download.send("GET /download HTTP/1.1\r\nHost: reviews\r\n\r\n")
    func callBesideDownload() async -> Int? {
      await blocking {
        for _ in 0..<8 { _ = download.receive() }
        return TestClient(port: port).request(MeshHopTests.get)?.status
      }
    }
    let deadline = ContinuousClock.now + .seconds(60)
    while await far.statistics().counters.http2Connections < 2, ContinuousClock.now < deadline {
      #expect(await callBesideDownload() == 204)
    }
    for _ in 0..<20 { #expect(await callBesideDownload() == 204) }
    #expect(await far.statistics().counters.connectionsAccepted == 2)
    download.reset()
    await near.stop()
    await far.stop()
  }
}
