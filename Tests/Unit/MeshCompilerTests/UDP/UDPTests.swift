import Primitives
import SnapshotModel
import Testing

@testable import MeshCompiler

@Suite struct UDPTests {
  private static let objects = """
    apiVersion: gateway.networking.k8s.io/v1
    kind: Gateway
    metadata: {name: door}
    spec: {gatewayClassName: istio, listeners: [{name: a, port: 53, protocol: UDP}, {name: b, port: 53, protocol: TCP}]}
    ---
    apiVersion: gateway.networking.k8s.io/v1
    kind: UDPRoute
    metadata: {name: dns}
    spec: {parentRefs: [{name: door}], rules: [{backendRefs: [{name: dns, port: 53}, {name: dns, port: 80}]}]}
    ---
    apiVersion: v1
    kind: Service
    metadata: {name: dns}
    spec: {ports: [{name: web, port: 80, targetPort: 8080}, {name: names, port: 53, targetPort: 5353, protocol: UDP}]}
    """

  private static func compile(port: UInt16) throws -> MeshSnapshot {
    let gateway = try Fixture.workload(nil, namespace: "istio-system", labels: ["istio": "ingressgateway"], isGateway: true)
    return try Fixture.compile(objects, [gateway, try Fixture.workload("dns", port: port)]).snapshot
  }

  @Test func `a route leads only to UDP ports, at a listener beside that of TCP`() throws {
    let snapshot = try Self.compile(port: 5353)
    #expect(snapshot.gateways.map(\.place.name).sorted() == ["53", "53/udp"])
    guard case .udp(let routes)? = snapshot.gateways.first(where: \.role.isUDP)?.role else { throw CancellationError() }
    let clusters = routes[0].destinations.map { $0.cluster.map { snapshot.clusters[$0] } }
    #expect(clusters.map { $0?.name } == ["outbound|53/udp||dns.default.svc.cluster.local", nil])
    #expect(clusters[0]?.endpoints.map { $0.mesh?.serverName } == ["udp-5353.dns-v1.default.workload.mesh"])
    #expect(snapshot.localWorkloads.flatMap(\.udpServices.keys) == [5353])
  }

  @Test func `a workload takes no datagrams at a port that no Service declares as UDP`() throws {
    let snapshot = try Self.compile(port: 8080)
    #expect(snapshot.cluster("outbound|53/udp||dns.default.svc.cluster.local")?.endpoints == [])
    #expect(snapshot.localWorkloads.flatMap(\.udpServices.keys) == [])
  }
}
