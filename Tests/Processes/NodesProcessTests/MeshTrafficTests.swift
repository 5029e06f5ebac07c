import AdminProtocol
import TestSupport
import Testing

extension ProcessTests {
  /// What `top`, `edges` and the dashboard show.
  @Suite struct MeshTrafficTests {
    @Test func `every node shows the calls of all, and what fails when a workload dies`() throws {
      let cluster = try TestCluster()
      try cluster.initialize()
      try cluster.startAll()
      let details = try cluster.run("details", on: "n1", port: 9080)
      try cluster.run("ratings", on: "n2", port: 9080)
      try cluster.waitUntilServed("/details/0", through: "n2")
      let traffic = LightTraffic(to: cluster.address("n2"), "/details/0")
      func known(at node: String) throws -> TrafficInfo { try cluster.ask(node, "/v1/traffic") }
      for node in cluster.names {
        try eventually("\(node) to know the calls through n2") {
          try known(at: node).edges.contains {
            $0.source == "istio-ingressgateway" && $0.destination == "details" && $0.mutualTLS && $0.requestsPerSecond > 0
          }
        }
      }
      let calm = try known(at: "n3")
      #expect(calm.problems == [] && calm.missing == [:])
      // The called node sees these calls, too.
      #expect(calm.edges.filter { $0.destination == "details" }.map(\.source) == ["istio-ingressgateway"])
      #expect(calm.services.first { $0.name == "details" }?.endpointsUp == 1)

      details.kill()
      try eventually("n3 to tell that calls of details fail") {
        let now = try known(at: "n3")
        return now.problems.first?.service == "default/details"
          && now.services.contains { $0.name == "details" && $0.state == "error" && $0.endpointsUp == 0 }
      }
      _ = traffic.stop()

      let edges = try cluster.command(["top", "edges", "details", "-n", "default"], node: "n1")
      #expect(edges.status == 0 && edges.output.contains("istio-system/istio-ingressgateway"), "\(edges)")
      let top = try cluster.command(["top", "-o", "json"], node: "n1").output
      #expect(top.contains(#""failedPercent""#))
      let unknown = try cluster.command(["top", "detials"], node: "n1")
      #expect(unknown.status == 1 && unknown.errors.contains("did you mean 'details'?"), "\(unknown)")
    }
  }
}
