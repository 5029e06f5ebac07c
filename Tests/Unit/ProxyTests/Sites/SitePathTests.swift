import Glibc
import HTTPCodec
import Networking
import Primitives
import Proxy
import SnapshotModel
import Synchronization
import TestSupport
import Testing

/// A worker's connections to another site, while borders come and go.
@Suite("Paths to a site") struct SitePathTests {
  /// Keeps each connection in its handshake until the test lets it through.
  private final class HeldCrossing: SiteCrossing {
    let calls = Mutex<[(wire: Wire, borders: [String])]>([])
    let ended = Mutex<Set<Int>>([])

    func carry(_ descriptor: Int32, to route: SiteRoute, via borders: [NodeName]) {
      _ = fcntl(descriptor, F_SETFL, 0)
      calls.withLock { $0.append((Wire(descriptor, seconds: 600), borders.map(\.string))) }
    }

    func serveNode(_ descriptor: Int32) { close(descriptor) }

    func borders(ofCall index: Int) async throws -> [String] {
      try await eventually("connection \(index)") { calls.withLock { $0.dropFirst(index).first?.borders } }
    }

    func join(_ index: Int, to port: UInt16) {
      let (near, far) = (calls.withLock { $0[index].wire }, Wire.connect(port: port))
      for (from, to) in [(near, far), (far, near)] {
        Origin.thread {
          while case let bytes = from.receive(), !bytes.isEmpty, to.send(bytes) {}
          if from === near { _ = self.ended.withLock { $0.insert(index) } }
        }
      }
    }
  }

  @Test(arguments: [false, true])
  func `a connection leaves a border that stops, and the next goes by the new order`(isInHandshake: Bool) async throws {
    let authority = try MeshHopTests.Authority("n1")
    let bundle = try MeshHopTests.bundle(authority)
    let (application, crossing, west) = (Origin.text("there"), HeldCrossing(), TestMesh.label("west"))
    let server = MeshHopTests.server(application.port, try authority.identity("reviews", bundle: bundle))
    let far = try ProxyRuntime(workers: 1, serving: server)
    let meshPort = await far.publish(server).address(of: .meshInbound)?.port ?? 0

    var mesh = TestMesh()
    mesh.connectionPool = ConnectionPoolPolicy(connectTimeout: testTimeout)
    mesh.workloads.append(TestMesh.facts("reviews-v1", "default", "reviews", node: "n2"))
    let name = Endpoint.MeshRoute.serverName(port: application.port, workload: "reviews-v1", namespace: "default")
    var route = Endpoint.MeshRoute(
      address: SiteRoute.dummyAddress, port: 1, serverName: name, identity: TestMesh.identity("reviews"))
    route.site = SiteRoute(site: west, node: TestMesh.label("n2"), serverName: name)
    mesh.endpoints = [TestMesh.endpoint(application.port, mesh: route, workload: 1)]
    let identity = try authority.identity("client", bundle: bundle)
    func state(_ number: UInt64, _ borders: String...) -> ProxyState {
      let paths = [west: SitePaths(number: number, borders: borders.map(TestMesh.label), nodes: [])]
      var state = mesh.state()
      state.identities = ProxyIdentities(
        ["default/client@n1": identity],
        foreign: ForeignDomains(trust: ["cluster.local": bundle], siteNames: [:], paths: paths, crossing: crossing))
      return state
    }
    let near = try ProxyRuntime(workers: 1, serving: state(1, "b1", "b2"), seed: 7)
    let port = await near.publish(state(1, "b1", "b2")).address(of: TestMesh.client)?.port ?? 0
    func post() -> Task<Int?, Never> {
      Task {
        await blocking {
          TestClient(port: port).request("POST / HTTP/1.1\r\nHost: reviews\r\nContent-Length: 1\r\n\r\nx")?.status
        }
      }
    }

    let first = post()
    #expect(try await crossing.borders(ofCall: 0) == ["b1", "b2"])
    if isInHandshake { _ = await near.publish(state(2, "b2", "b1")) }
    crossing.join(0, to: meshPort)
    #expect(await first.value == 200)
    if !isInHandshake { _ = await near.publish(state(2, "b2", "b1")) }
    try await eventually("the first connection ends") { crossing.ended.withLock { $0.contains(0) } }

    let second = post()
    #expect(try await crossing.borders(ofCall: 1) == ["b2", "b1"])
    crossing.join(1, to: meshPort)
    #expect(await second.value == 200)
    await near.stop()
    await far.stop()
  }
}
