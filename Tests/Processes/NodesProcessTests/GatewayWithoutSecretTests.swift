import Cluster
import Membership
import MeshActors
import MeshObjects
import TestSupport
import Testing

@testable import Admin
@testable import AdminProtocol
@testable import Nodes

extension ProcessTests {
  /// The commonest slip with HTTPS: the Secret is not where the gateway looks for it.
  @Suite struct GatewayWithoutSecret {
    @Test func `apply and explain say that a Gateway has no certificate`() async throws {
      let cluster = try HostedCluster(nodes: 1, haveGateways: true)
      let node = try await cluster.start("n1")
      try await eventually("the gateway to register") { () async -> Bool in
        node.cluster.view.registry.workloads(live: []).contains { $0.entry.isGateway }
      }
      let change = ConfigChange(
        .apply([.init(name: "test.yaml", text: Self.gateway)], isStrict: false), author: "test")
      let reply = try await node.configuration.submit(change, deadline: .now + .seconds(30))
      let opening = "port 8443 of the gateway istio-ingressgateway opens for Gateway default/entrance"
      #expect(reply.isAccepted)
      #expect(reply.findings.map(\.reason).sorted() == [opening, "there is no Secret istio-system/shop"])

      let request = ExplainRequest(
        from: nil, gatewayPort: 8443, namespace: "default", method: "GET", url: "https://shop.example/", headers: [])
      try await eventually("explain to say why HTTPS fails") {
        do {
          _ = try await RequestExplainer(node: node.services).explain(request)
          return false
        } catch let failure as AdminFailure {
          return failure.message.contains("TLS handshakes") && failure.message.contains("there is no Secret shop")
        }
      }
      await cluster.stop()
    }

    private static let gateway = """
      apiVersion: networking.istio.io/v1
      kind: Gateway
      metadata: { name: entrance }
      spec:
        selector: { istio: ingressgateway }
        servers:
          - port: { number: 8443, name: https, protocol: HTTPS }
            tls: { mode: SIMPLE, credentialName: shop }
            hosts: [shop.example]

      """
  }
}
