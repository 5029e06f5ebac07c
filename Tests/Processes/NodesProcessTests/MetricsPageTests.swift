import FoundationEssentials
import NodeSetup
import TestSupport
import Testing

extension ProcessTests {
  @Suite struct Metrics {
    @Test func aNodeNamesAllNodesAndShowsItsApplicationsMetrics() throws {
      let cluster = try TestCluster(nodes: 2)
      try cluster.initialize()
      try cluster.startAll()
      let port = TestCluster.ports.metrics
      func page(_ path: String, accept: String = "*/*") throws -> Answer {
        try RawClient(cluster.address("n1"), port).request("GET", path, headers: ["accept: \(accept)"])
      }
      let targets = try page("/targets")
      #expect(targets.headers["content-type"] == "application/json")
      for node in ["n1", "n2"] {
        #expect(
          targets.body.contains(#""node":"\#(node)"},"targets":["\#(cluster.address(node)):\#(port)"]"#), "\(targets.body)")
      }

      // What the other node shows is Prometheus' text of names that this node has, too.
      try cluster.run(
        as: "shown", on: "n1",
        ["--service", "shown", "--address", cluster.address("n2"), "--port", "\(port)", "--metrics", "/metrics"],
        command: ["sleep", "600"])
      try cluster.launch("details", on: "n1", port: 9080, options: ["--metrics", "9080/nothing"])
      let shown = #"app="shown",namespace="default",pod="shown-v1",version="v1""#
      try eventually("the page to have the metrics of one application and to miss those of the other") {
        let text = try page("/metrics").body
        return text.contains("\nmesh_members_alive 2\nmesh_members_alive{\(shown)} 2\n")
          && text.contains("\nmesh_application_metrics_up{\(shown)} 1\n")
          && text.contains(#"mesh_application_metrics_up{app="details",namespace="default",pod="details-v1",version="v1"} 0"#)
      }
      #expect(cluster.log("n1").components(separatedBy: "metrics of default/details-v1 cannot be read").count == 2)
      let text = try page("/metrics", accept: "application/openmetrics-text").body
      #expect(text.hasSuffix("# EOF\n"))
      #expect(text.contains(#"# TYPE istio_requests counter"#) || !text.contains("istio_requests_total"))
      // Who names the node's own page is told so: it would ask itself for ever.
      let own = try cluster.run(
        as: "own", on: "n1", ["--service", "own", "--port", "9090", "--metrics", "\(port)"], command: ["true"])
      #expect(try own.ended() != 0)
      #expect(own.output.contains("the node's own metrics"), "\(own.output)")
    }
  }
}
