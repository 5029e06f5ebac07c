import HTTPCodec
import Primitives
import Proxy
import SnapshotModel
import TestSupport
import Testing

/// `x-forwarded-client-cert` on a hop that stays on one node (Istio: what the server's sidecar would say).
@Suite("Hops on one node", .serialized) struct ForwardedClientCertTests {
  private static let by = "By=spiffe://cluster.local/ns/default/sa/reviews;"
  private static let uri = "Subject=\"\";URI=spiffe://cluster.local/ns/default/sa/client"

  private static func mesh(_ endpoints: [Endpoint]) -> TestMesh {
    var mesh = TestMesh(endpoints: endpoints)
    mesh.workloads.append(TestMesh.facts("reviews-v1", "default", "reviews"))
    mesh.locals = [mesh.snapshot.localWorkloads[0], TestMesh.local("reviews", workload: 1)]
    return mesh
  }

  @Test func `an application reads who calls it, whatever the caller says of itself`() async throws {
    let origin = Origin.text("inside")
    let mesh = Self.mesh([TestMesh.endpoint(origin.port, isLocal: true, workload: 1)])
    let (statuses, _) = try await mesh.run { port in
      let client = TestClient(port: port)
      return (0..<2).map { _ in
        client.request("GET / HTTP/1.1\r\nHost: reviews\r\nx-forwarded-client-cert: By=me;URI=spiffe://evil\r\n\r\n")?.status
      }
    }
    #expect(statuses == [200, 200])
    #expect(origin.requests.allSatisfy { $0.contains("x-forwarded-client-cert: \(Self.by)\(Self.uri)\r\n") })
    #expect(origin.requests.allSatisfy { !$0.contains("evil") })
  }

  @Test func `a try that goes elsewhere does not take the words along`() async throws {
    let outside = Origin.text("outside")
    let mesh = Self.mesh([
      TestMesh.endpoint(closedPort(), key: 1, isLocal: true, workload: 1), TestMesh.endpoint(outside.port, key: 2),
    ])
    let (statuses, statistics) = try await mesh.run { port in
      (0..<8).map { _ in TestClient(port: port).request(MeshHopTests.get)?.status }
    }
    #expect(statuses == Array(repeating: 200, count: 8))
    #expect(statistics.counters.retries > 0)
    #expect(outside.requests.allSatisfy { !$0.contains("x-forwarded-client-cert") })
  }

  @Test func `a mirror reads of its own workload, and outside the mesh nobody reads anything`() async throws {
    let origins = [Origin.text("inside"), Origin.text("mirror"), Origin.text("outside")]
    var mesh = Self.mesh([TestMesh.endpoint(origins[0].port, isLocal: true, workload: 1)])
    mesh.workloads.append(TestMesh.facts("ratings-v1", "default", "ratings"))
    mesh.locals?.append(TestMesh.local("ratings", workload: 2))
    mesh.clusters = [
      mesh.cluster(),
      mesh.cluster("ratings", endpoints: [TestMesh.endpoint(origins[1].port, key: 2, isLocal: true, workload: 2)]),
      mesh.cluster("outside", endpoints: [TestMesh.endpoint(origins[2].port, key: 3)]),
    ]
    var route = TestMesh.route()
    route.mirrors = (1...2).map { MirrorPolicy(cluster: $0, clusterName: "c", partsPerMillion: 1_000_000) }
    mesh.routes = [route]
    _ = try await mesh.run { port in
      _ = TestClient(port: port).request(MeshHopTests.get)
      _ = try? eventually("the request and its mirrors have come") { origins.allSatisfy { $0.requests.count == 1 } }
    }
    let read = origins.map { origin in
      origin.requests.first?.split(separator: "\r\n").filter { $0.hasPrefix("x-forwarded-client-cert: ") } ?? []
    }
    let ratings = Self.by.replacing("reviews", with: "ratings")
    #expect(
      read == [
        ["x-forwarded-client-cert: \(Self.by)\(Self.uri)"], ["x-forwarded-client-cert: \(ratings)\(Self.uri)"], [],
      ])
  }

  @Test(arguments: [ForwardedClientCertificate.sanitize, .forwardOnly, .sanitizeSet])
  func `the mesh says what is told, on a node as between nodes`(mode: ForwardedClientCertificate) async throws {
    let origin = Origin.text("inside")
    var mesh = Self.mesh([TestMesh.endpoint(origin.port, isLocal: true, workload: 1)])
    mesh.configure = { $0.proxy.headers.clientCertificate = mode }
    _ = try await mesh.run { TestClient(port: $0).request(MeshHopTests.get) }
    #expect(origin.requests.count == 1)
    #expect(origin.requests.first?.contains("x-forwarded-client-cert") == (mode == .sanitizeSet))
  }
}
