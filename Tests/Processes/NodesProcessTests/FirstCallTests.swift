import Glibc
import MeshActors
import TestSupport
import Testing

@testable import Admin
@testable import AdminProtocol
@testable import NodeSetup
@testable import Nodes

extension ProcessTests {
  /// An application's first call, made as soon as it is started.
  @Suite struct FirstCall {
    @Test func `certificates that were overtaken by later ones replace nothing`() async throws {
      let cluster = try HostedCluster(nodes: 2)
      let (first, second) = (try await cluster.start("n1"), try await cluster.start("n2"))
      // The health page of n2 serves as the application.
      let port = MeshPorts().health
      _ = try await cluster.register("details", on: second, port: port)
      let earlier = await first.identities.holdings
      let outbound = try await cluster.register("caller", on: first, port: port)
      try await eventually("n1 to know details") {
        await first.services.serviceDirectory.services().contains {
          $0.name == "details" && $0.endpoints.contains { $0.health == "healthy" }
        }
      }
      await first.snapshots.use(earlier)
      let host = "details:\(port)"
      let answer = try RawClient(first.node.address, outbound).request("GET", "http://\(host)/healthz/live", host: host)
      #expect(answer.status == 200, "\(answer.body)")
      await cluster.stop()
    }

    @Test func `it reaches a service that came while the node was away`() throws {
      let cluster = try TestCluster(nodes: 3)
      try cluster.initialize()
      try cluster.startAll()
      func call(_ url: String) throws -> RunningProcess {
        let script = "import urllib.request; print('status', urllib.request.urlopen('\(url)', timeout=60).status)"
        return try cluster.launch("client", on: "n1", port: 9999, command: ["python3", "-c", script])
      }
      try cluster.run("details", on: "n2", port: 9080)
      try cluster.waitUntilServed("/details/0", through: "n1")
      // From now on n1 has the client's certificate on its disk, and needs no other node for it.
      #expect(try call("http://details:9080/details/0").ended() == 0)
      try cluster.end("n1", with: SIGTERM)
      try cluster.run("ratings", on: "n2", port: 9081)
      try cluster.waitUntilServed("/ratings/0", through: "n3")

      let client = try call("http://ratings:9080/ratings/0")
      let peers = try ["n2", "n3"].map(cluster.process)
      for peer in peers { peer.signal(SIGSTOP) }
      try cluster.start("n1")
      try eventually("the client to be registered") {
        !client.isRunning || (try? cluster.status("n1"))?.listeners.contains { $0.kind == "outbound" } == true
      }
      // Longer than a node waits for peers that do not run.
      try eventually("n1 to have run for six seconds") { try !client.isRunning || cluster.status("n1").uptimeSeconds >= 6 }
      for peer in peers { peer.signal(SIGCONT) }
      #expect(try client.ended() == 0, "\(client.output)")
    }
  }
}
