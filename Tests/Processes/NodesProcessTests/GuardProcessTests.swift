import AdminProtocol
import TestSupport
import Testing

extension ProcessTests {
  @Suite struct Guards {
    private static let otherController =
      "{apiVersion: networking.k8s.io/v1, kind: IngressClass, metadata: {name: nginx}, spec: {controller: k8s.io/ingress-nginx}}"
    private static let guarded = """
      apiVersion: networking.k8s.io/v1
      kind: Ingress
      metadata: {name: admin, annotations: {nginx.ingress.kubernetes.io/auth-type: basic}}
      spec: {ingressClassName: nginx, defaultBackend: {service: {name: details, port: {number: 9080}}}}
      """

    private static func deny(_ label: String, in namespace: String = "istio-system") -> String {
      """
      apiVersion: security.istio.io/v1
      kind: AuthorizationPolicy
      metadata: {name: needs-token, namespace: \(namespace)}
      spec: {selector: {matchLabels: {istio: \(label)}}, action: DENY, rules: [{from: [{source: {notRequestPrincipals: ["*"]}}]}]}
      """
    }

    @Test func guardsAreEnforcedRefusedOrShownAsErrors() throws {
      let cluster = try TestCluster(nodes: 1)
      try cluster.initialize()
      try cluster.startAll()
      try storedGuard(cluster)
      try policyBesideAGateway(cluster)
    }

    @Test func `a policy of one of two Services of a workload holds for calls from another node`() throws {
      let cluster = try TestCluster(nodes: 2)
      try cluster.initialize()
      try cluster.startAll()
      try cluster.run("details", on: "n1", port: 9080)
      for node in ["n1", "n2"] { try cluster.waitUntilServed("/details/0", through: node) }
      // The gateways call details. The other Service comes first by name, and their selectors have no label in common.
      for (denied, status) in [("details", 403), ("all-v1", 200)] {
        let text = """
          apiVersion: v1
          kind: Service
          metadata: {name: all-v1}
          spec: {selector: {version: v1}, ports: [{name: http, port: 9080}]}
          ---
          apiVersion: security.istio.io/v1
          kind: AuthorizationPolicy
          metadata: {name: closed}
          spec: {targetRefs: [{group: "", kind: Service, name: \(denied)}], action: DENY, rules: [{}]}
          """
        let applied = try cluster.command(["apply", "--wait", "-f", "-"], input: text)
        #expect(applied.status == 0, "\(applied)")
        for node in ["n1", "n2"] {
          #expect(try cluster.get("/details/0", through: node).status == status, "\(denied), \(node)")
        }
      }
    }

    private func storedGuard(_ cluster: TestCluster) throws {
      let refused = try cluster.command(["apply", "-f", "-"], input: Self.guarded)
      #expect(refused.status == 1 && refused.errors.contains("error [MESH0010]"), "\(refused)")
      #expect(
        try cluster.command(["apply", "--wait", "-f", "-"], input: "\(Self.otherController)\n---\n\(Self.guarded)").status == 0)
      #expect(try cluster.status("n1").openGuards == [])

      // Without its controller, nothing enforces the stored annotation.
      #expect(try cluster.command(["delete", "ingressclass", "nginx", "--wait"]).status == 0)
      let words = "Ingress default/admin: the annotation nginx.ingress.kubernetes.io/auth-type restricts access"
      #expect(try cluster.command(["status"]).output.contains("error        \(words)"))
      let check = try cluster.command(["check"])
      #expect(check.status == 1 && check.output.contains("✗ \(words)"), "\(check)")
      try eventually("the overview to show the guard") {
        try cluster.ask("n1", "/v1/traffic", as: TrafficInfo.self).problems.contains {
          $0.level == "error" && $0.message.hasPrefix(words)
        }
      }

      let again = try cluster.command(["apply", "-f", "-"], input: try cluster.command(["cluster", "export"]).output)
      #expect(again.status == 0 && again.output.contains("warning [MESH0010]"), "\(again)")
      #expect(try cluster.command(["delete", "--wait", "-f", "-"], input: Self.guarded).status == 0)
      #expect(try cluster.status("n1").openGuards == [])
    }

    private func policyBesideAGateway(_ cluster: TestCluster) throws {
      try eventually("the gateway to answer") { try cluster.get("/absent", through: "n1").status == 404 }
      for text in [Self.deny("ingres"), Self.deny("ingressgateway", in: "without-gateways")] {
        let slip = try cluster.command(["apply", "--dry-run", "-f", "-"], input: text)
        #expect(slip.status == 0 && slip.output.contains("warning [IST0127]"), "\(slip)")
      }
      let applied = try cluster.command(["apply", "--wait", "-f", "-"], input: Self.deny("ingressgateway"))
      #expect(applied.status == 0 && !applied.output.contains("IST0127"), "\(applied)")
      #expect(try cluster.get("/details/0", through: "n1").status == 403)
      #expect(try !cluster.command(["analyze"]).output.contains("IST0127"))
    }
  }
}
