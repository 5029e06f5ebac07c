import Glibc
import HTTPCodec
import Networking
import Primitives
import Proxy
import SnapshotModel
import Synchronization
import Testing

/// Another node that is gone without a word: no reset, no answer, packets into the void.
@Suite("Silent nodes", .serialized) struct SilentNodeTests {
  private static let get = "GET / HTTP/1.1\r\nHost: reviews\r\n\r\n"

  /// Carries connections to a port until it is cut; then nothing passes any more, and nobody hears of it.
  private final class Line: Sendable {
    private let isCut = Mutex(false)
    func cut() { isCut.withLock { $0 = true } }

    private func carry(_ from: Wire, _ to: Wire) {
      while true {
        let bytes = from.receive()
        if isCut.withLock({ $0 }) {
          // Nothing is said to either side for longer than the test takes.
          poll(nil, 0, 15_000)
          return
        }
        if bytes.isEmpty || !to.send(bytes) { return }
      }
    }

    func relay(to port: UInt16) -> Origin {
      Origin { _, near in
        let far = Wire.connect(port: port)
        Origin.thread { self.carry(far, near) }
        self.carry(near, far)
      }
    }
  }

  @Test func `requests under way on a node that falls silent are answered by another`() async throws {
    let authority = try MeshHopTests.Authority("n1")
    let bundle = try MeshHopTests.bundle(authority)
    let (distant, here) = (Origin.text("distant"), Origin.text("here"))
    let server = MeshHopTests.server(distant.port, try authority.identity("reviews", bundle: bundle))
    let far = try ProxyRuntime(workers: 1, serving: server)
    let line = Line()
    let relay = line.relay(to: await far.publish(server).address(of: .meshInbound)?.port ?? 0)

    var mesh = TestMesh()
    mesh.workloads.append(TestMesh.facts("reviews-v1", "default", "reviews", node: "n2"))
    let route = Endpoint.MeshRoute(
      address: "127.0.0.1", port: relay.port, serverName: "\(distant.port).reviews-v1.default.workload.mesh",
      identity: TestMesh.identity("reviews"))
    mesh.endpoints = [
      TestMesh.endpoint(distant.port, key: 1, mesh: route, workload: 1), TestMesh.endpoint(here.port, key: 2),
    ]
    var client = mesh.state()
    client.identities = ProxyIdentities(["default/client@n1": try authority.identity("client", bundle: bundle)])
    let near = try ProxyRuntime(workers: 1, serving: client, seed: 7)
    let port = await near.publish(client).address(of: TestMesh.client)?.port ?? 0
    let answers = await blocking { () -> [[String]] in
      let clients = (0..<8).map { _ in TestClient(port: port) }
      func ask() -> [String] {
        for client in clients { client.wire.send(Self.get) }
        return clients.map { String(decoding: $0.response()?.body ?? [], as: UTF8.self) }
      }
      let before = ask() + ask()
      line.cut()
      return [Set(before).sorted(), ask(), ask()]
    }
    #expect(answers == [["distant", "here"], Array(repeating: "here", count: 8), Array(repeating: "here", count: 8)])
    await near.stop()
    await far.stop()
  }
}
