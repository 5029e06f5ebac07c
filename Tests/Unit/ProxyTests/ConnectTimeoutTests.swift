import SnapshotModel
import Testing

@testable import Proxy

@Suite struct ConnectTimeoutTests {
  private static func endpoint(on address: String, _ health: EndpointHealth) -> Endpoint {
    let route = Endpoint.MeshRoute(address: address, port: 15008, serverName: "", identity: TestMesh.identity("reviews"))
    var endpoint = TestMesh.endpoint(9080, key: 1, mesh: route, workload: 1)
    endpoint.health = health
    return endpoint
  }

  @Test(arguments: [
    (EndpointHealth.healthy, "127.0.0.3", EndpointHealth.healthy, [3, 3]), (.unreachable, "127.0.0.3", .healthy, [1, 1]),
    (.healthy, "127.0.0.3", .unhealthy, [3, 10]), (.unreachable, "127.0.0.3", .unreachable, [1, 10]),
    (.healthy, "127.0.0.2", .healthy, [3, 10]),
  ])
  func `a host that has accepted gets the whole time unless another node serves`(
    health: EndpointHealth, otherAddress: String, otherHealth: EndpointHealth, seconds: [Int]
  ) {
    let called = Self.endpoint(on: "127.0.0.2", health)
    let endpoints = [called, Self.endpoint(on: otherAddress, otherHealth)]
    let timeout = ConnectTimeout(written: .seconds(10), isMesh: true, to: called, among: endpoints)
    #expect(timeout == ConnectTimeout(forHost: .seconds(seconds[0]), total: .seconds(seconds[1])))
  }
}
