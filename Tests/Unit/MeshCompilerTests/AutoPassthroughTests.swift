import Testing

@testable import MeshCompiler
@testable import MeshObjects
@testable import SnapshotModel

/// The server names that an east-west gateway passes on. The ring `gateways` sends connections through one.
@Suite struct AutoPassthroughTests {
  private static let services =
    Fixture.object("DestinationRule", "web", spec: "host: web\nsubsets: [{name: v1, labels: {version: v1}}]")
    + entry("inner.local", "location: MESH_INTERNAL") + entry("outer.local", "location: MESH_EXTERNAL")
    + entry("hidden.local", "location: MESH_INTERNAL\nexportTo: ['.']")
  private static let web = [
    "outbound_.9080_._.web.default.svc.cluster.local", "outbound_.9080_.v1_.web.default.svc.cluster.local",
  ]
  private static let cart = ["outbound_.9080_._.cart.shop.svc.cluster.local"]
  private static let all = ["outbound_.80_._.inner.local"] + cart + web

  private static func entry(_ host: String, _ more: String) -> String {
    Fixture.object(
      "ServiceEntry", host,
      spec:
        "hosts: [\(host)]\nports: [{number: 80, name: http}]\nresolution: STATIC\nworkloadSelector: {labels: {app: web}}\n\(more)"
    )
  }

  private static func exposed(by gateway: String) throws -> [String] {
    try #require(!Fixture.changeSet(services + gateway).hasErrors)
    let edge = try Fixture.workload(
      nil, namespace: "istio-system", labels: GatewayDefinition.nodeDefault.labels, isGateway: true)
    let workloads = [edge, try Fixture.workload("web"), try Fixture.workload("cart", namespace: "shop")]
    let snapshot = try Fixture.compile(services + gateway, workloads).snapshot
    guard case .autoPassthrough(let clusters) = try #require(snapshot.gateways.first).role else { return [] }
    for (name, index) in clusters {
      let cluster = snapshot.clusters[index]
      #expect(name == Cluster.serverName(host: cluster.host, port: cluster.port, subset: cluster.subset))
    }
    return clusters.keys.sorted()
  }

  @Test(arguments: [("*.local", all), ("web.default.svc.cluster.local", web), ("shop/*", cart), ("*.test", [])])
  func `a server exposes the ports and subsets of the mesh's visible services under its hosts`(host: String, names: [String])
    throws
  {
    let server = "{port: {number: 15443, name: tls, protocol: TLS}, hosts: ['\(host)'], tls: {mode: AUTO_PASSTHROUGH}}"
    let gateway = Fixture.object("Gateway", "edge", spec: "selector: {istio: ingressgateway}\nservers: [\(server)]")
    #expect(try Self.exposed(by: gateway) == names)
  }

  @Test(arguments: [
    ("", "gateway.istio.io/listener-protocol: auto-passthrough", all), ("topology.istio.io/network: a", "", all),
    ("topology.istio.io/network: a, networking.istio.io/gatewayPort: '1'", "", []), ("", "", []),
  ])
  func `the Gateway API asks for it by an option, or by the label of a network`(labels: String, option: String, names: [String])
    throws
  {
    let gateway = """
      apiVersion: gateway.networking.k8s.io/v1
      kind: Gateway
      metadata: {name: edge, labels: {\(labels)}}
      spec:
        gatewayClassName: istio
        listeners: [{name: tls, port: 15443, protocol: TLS, hostname: '*.local', tls: {mode: Passthrough, options: {\(option)}}}]
      """
    #expect(try Self.exposed(by: gateway) == names)
  }
}
