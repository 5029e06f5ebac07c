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
  @Suite struct ExplainNotes {
    /// The name of the one host ends in that of the other.
    @Test func `explain tells what is not in force for its host, and nothing of other hosts`() async throws {
      let cluster = try HostedCluster(nodes: 1, haveGateways: true)
      let node = try await cluster.start("n1")
      try await eventually("the gateway to register") { () async -> Bool in
        node.cluster.view.registry.workloads(live: []).contains { $0.entry.isGateway }
      }
      let text = Self.gateway + ["api.example", "my-api.example"].map(Self.rule).joined()
      let change = ConfigChange(.apply([ConfigSource(name: "test.yaml", text: text)], isStrict: false), author: "test")
      let reply = try await node.configuration.submit(change, deadline: .now + .seconds(30))
      #expect(reply.isAccepted, "\(reply.findings)")

      let request = ExplainRequest(
        from: nil, gatewayPort: 8081, namespace: "default", method: "GET", url: "http://api.example/", headers: [])
      let notes = try await eventually("explain to know the rule") { () async throws -> [String]? in
        guard let notes = try? await RequestExplainer(node: node.services).explain(request).notes, !notes.isEmpty else {
          return nil
        }
        return notes
      }
      #expect(notes.count == 1 && notes[0].hasPrefix("VirtualService default/api.example spec.http[0]: "), "\(notes)")
      await cluster.stop()
    }

    private static let gateway = """
      apiVersion: networking.istio.io/v1
      kind: Gateway
      metadata: { name: entrance }
      spec:
        selector: { istio: ingressgateway }
        servers: [{ port: { number: 8081, name: http, protocol: HTTP }, hosts: ["*"] }]

      """

    /// Leads to a service that is not there.
    private static func rule(_ host: String) -> String {
      """
      ---
      apiVersion: networking.istio.io/v1
      kind: VirtualService
      metadata: { name: \(host) }
      spec:
        hosts: [\(host)]
        gateways: [entrance]
        http: [{ route: [{ destination: { host: \(host) } }] }]

      """
    }
  }
}
