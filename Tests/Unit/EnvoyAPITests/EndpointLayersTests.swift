import Primitives
import SnapshotModel
import Testing

@testable import EnvoyAPI

@Suite struct EndpointLayersTests {
  @Test func `every layer has each node once, and endpoints keep their shares`() throws {
    let identity = try SPIFFEID(parsing: "spiffe://cluster.local/ns/default/sa/a")
    let nodes = ["10.0.0.1", "10.0.0.1", "10.0.0.1", "fd00::2", "fd00::2", "10.0.0.3"]
    let endpoints = nodes.enumerated().map { index, node in
      Endpoint(
        key: UInt64(index), address: "127.0.0.1", port: 80, workload: index, isLocal: false,
        mesh: Endpoint.MeshRoute(address: node, port: 15008, serverName: "w\(index)", identity: identity),
        locality: Locality(parsing: ""), priority: 0, weight: UInt32(index + 1), health: .healthy)
    }
    let layers = EndpointLayers(endpoints)
    var weights = [UInt32](repeating: 0, count: nodes.count)
    for layer in 0..<layers.count {
      let own = layers.endpoints(ofLayer: layer)
      #expect(own.compactMap { $0.mesh?.address }.sorted() == Set(nodes).sorted())
      for endpoint in own { weights[Int(endpoint.key)] += endpoint.weight }
    }
    #expect(weights == [60, 120, 180, 240, 300, 360])
  }
}
