import FoundationEssentials
import Glibc
import MeshActors
import MeshObjects
import NodeSetup
import Primitives
import TestSupport
import Testing

@testable import Admin
@testable import AdminProtocol
@testable import Nodes

extension ProcessTests {
  /// A Gateway whose certificate has expired: its clients go away, and nobody but its owner can help.
  @Suite(.enabled(if: Installed.openssl, "openssl is missing")) struct GatewayCertificateExpiry {
    /// Three days ahead of OpenSSL, which makes certificates for two.
    @Test func anExpiredCertificateIsSaidAtApplyAndShownByTheNode() async throws {
      let cluster = try HostedCluster(nodes: 1, haveGateways: true)
      let files = try ServerCertificates(in: cluster.directory)
      let node = try await cluster.start("n1", ahead: .seconds(3 * 86_400))
      let secret = try await apply(Self.secret(files), to: node)
      #expect(secret.isAccepted && secret.findings.isEmpty, "\(secret.findings)")
      let gateway = try await apply(Self.gateway, to: node)
      #expect(gateway.isAccepted)
      #expect(
        gateway.findings.contains {
          $0.severity == .warning && $0.object.contains("shop/entrance") && $0.reason.contains("expired")
        },
        "\(gateway.findings)")

      let routes = ClusterStatus(node: node.services)
      try await eventually("the node to show the certificate") {
        await routes.certificates().contains {
          $0.kind == "gateway" && $0.name.hasPrefix("shop/entrance/") && $0.state == "expired"
        }
      }
      #expect(
        await routes.status().notes.contains { $0.contains("certificate of Gateway shop/entrance/") && $0.contains("expired") })
      let metrics = try RawClient(node.node.address, node.file.ports.metrics).request("GET", "/metrics").body
      #expect(metrics.contains(#"mesh_certificate_expiry_timestamp_seconds{kind="gateway""#))
      await cluster.stop()
    }

    private func apply(_ text: String, to node: NodeRuntime) async throws -> ConfigReply {
      let change = ConfigChange(
        .apply([.init(name: "test.yaml", text: text)], isStrict: false), namespace: "shop", author: "test")
      return try await node.configuration.submit(change, deadline: .now + .seconds(30))
    }

    private static let gateway = """
      apiVersion: networking.istio.io/v1
      kind: Gateway
      metadata: { name: entrance }
      spec:
        selector: { istio: ingressgateway }
        servers:
          - port: { number: 8443, name: https, protocol: HTTPS }
            tls: { mode: SIMPLE, credentialName: entrance-certificate }
            hosts: [shop.example]

      """

    private static func secret(_ files: ServerCertificates) -> String {
      func base64(_ name: String) -> String { Data(text(of: files.path(name)).utf8).base64EncodedString() }
      return """
        apiVersion: v1
        kind: Secret
        metadata: { name: entrance-certificate, namespace: istio-system }
        type: kubernetes.io/tls
        data: { tls.crt: \(base64("server.crt")), tls.key: \(base64("server.key")) }

        """
    }
  }
}
