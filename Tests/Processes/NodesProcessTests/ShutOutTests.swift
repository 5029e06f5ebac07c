import TestSupport
import Testing

extension ProcessTests {
  /// A node in the wrong hands: it runs, and all that it shows is still valid.
  @Suite struct ShuttingOut {
    @Test func aForgottenNodeThatRunsIsRefusedOnNewAndOpenConnections() throws {
      let cluster = try TestCluster()
      try cluster.initialize()
      try cluster.startAll()
      try cluster.run("details", on: "n1", port: 9080)
      try cluster.run("ratings", on: "n3", port: 9080)
      for node in cluster.names { try cluster.waitUntilServed("/details/0", through: node) }
      try cluster.waitUntilServed("/ratings/0", through: "n1")
      let proxy = try #require(cluster.log("ratings-v1@n3").firstMatch(of: /outbound proxy http:\/\/([0-9.]+):([0-9]+)/))
      // On one service's port requests are read, on the other's bytes are passed on.
      let application = [
        Programs.bookinfo, "details", "--version", "v1", "--port", "9090", "--address", cluster.address("n1"),
      ]
      try cluster.launch("db", on: "n1", port: 9090, options: ["--protocol", "tcp"], command: application)
      try eventually("db to be known") { try !cluster.healthy("db", at: "n3").isEmpty }
      let open = try ["details", "db"].map { service in
        let client = try RawClient(String(proxy.1), #require(UInt16(proxy.2)))
        client.send("CONNECT \(service):9080 HTTP/1.1\r\nhost: \(service):9080\r\n\r\n")
        #expect(String(decoding: client.receive() ?? [], as: UTF8.self).hasPrefix("HTTP/1.1 200"))
        #expect(try client.request("GET", "/details/0", host: "\(service):9080").status == 200)
        return client
      }
      let others = ["n1", "n2"].map { LightTraffic(to: cluster.address($0), "/details/0", keepsAlive: true) }

      let refused = try cluster.command(["node", "forget", "n3"], node: "n1")
      #expect(refused.status != 0 && refused.errors.contains("mesh-node node forget --force n3"), "\(refused)")
      let forgotten = try cluster.command(["node", "forget", "--force", "n3"], node: "n1")
      #expect(forgotten.status == 0 && forgotten.output.contains("only one of n1 and n2 keeps its vote"), "\(forgotten)")
      #expect(try !cluster.command(["check"], node: "n1").output.contains("admits any host under its name"))
      for client in open { #expect((try? client.request("GET", "/details/0", host: "details:9080"))?.status != 200) }
      try eventually("calls of n3 to be refused") { try cluster.get("/details/0", through: "n3").status == 503 }
      try eventually("calls to n3 to fail") { try cluster.get("/ratings/0", through: "n1").status == 503 }
      for traffic in others { #expect(traffic.stop().failures == []) }

      // It knows the join secret, also after a new start.
      try cluster.end("n3")
      try cluster.start("n3")
      try eventually("n3 to be told how it comes in") { cluster.log("n3").contains("comes back with a new token only") }
      // Gossip takes its time to miss the node, which it hears no more.
      try eventually("n3 to be missed") { try cluster.state(of: "n3", at: "n1") != "alive" }
      #expect(try cluster.authorities(at: "n1") == 2)
      try cluster.end("n3")
      try cluster.start("n3", options: ["--token", cluster.makeToken([]).text])
      try cluster.waitUntilFormed()
      try cluster.waitUntilServed("/details/0", through: "n3")
    }
  }
}
