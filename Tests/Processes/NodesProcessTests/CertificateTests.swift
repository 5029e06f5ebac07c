import AdminProtocol
import Glibc
import TestSupport
import Testing

extension ProcessTests {
  @Suite struct Certificates {
    /// Those of nodes and workloads more than once, and those of the authorities that sign them until the first ones have ended.
    @Test func certificatesAreRenewedUnderTrafficWithoutAFailedRequest() throws {
      let cluster = try TestCluster(
        settings: #""certificates": { "workloadSeconds": 20, "nodeSeconds": 20, "authoritySeconds": 40 },"#)
      try cluster.initialize()
      try cluster.startAll()
      try cluster.run("details", on: "n2", port: 9080)
      for node in cluster.names { try cluster.waitUntilServed("/details/0", through: node) }
      try eventually("n1 to trust all authorities") { try cluster.authorities(at: "n1") == 3 }
      let before = try leaves(cluster)
      let firstAuthorities = try authorities(cluster, at: "n1")
      let linkEnds = cluster.names.map { cluster.log($0).matches(of: /link to n\d ended/).count }
      let streams = ["n1", "n3"].map { LightTraffic(to: cluster.address($0), "/details/0", keepsAlive: true) }

      let end = ContinuousClock.now + .seconds(45)
      try eventually("the first authorities to end and every certificate to be another", within: .seconds(120)) {
        try ContinuousClock.now > end && zip(leaves(cluster), before).allSatisfy { $0.isDisjoint(with: $1) && !$0.isEmpty }
          && cluster.names.allSatisfy { try firstAuthorities.isDisjoint(with: authorities(cluster, at: $0)) }
      }
      for stream in streams {
        let counts = stream.stop()
        #expect(counts.failures == [] && counts.succeeded > 100)
      }
      for node in cluster.names {
        #expect(try cluster.certificates(node).allSatisfy { $0.state != "expired" })
        #expect(try cluster.status(node).links.allSatisfy { $0.state == "up" })
        #expect(!cluster.log(node).contains("is dead"))
      }
      #expect(cluster.names.map { cluster.log($0).matches(of: /link to n\d ended/).count } == linkEnds)
      let shown = try cluster.command(["cert", "list", "-o", "json"], node: "n2")
      #expect(shown.status == 0 && shown.output.contains("spiffe://cluster.local/ns/default/sa/bookinfo-details"))
    }

    @Test func aNodeThatIsAloneForLongerThanItsAuthorityLivesSaysSoAndRecovers() throws {
      let cluster = try TestCluster(
        settings: #""certificates": { "workloadSeconds": 10, "nodeSeconds": 10, "authoritySeconds": 12 },"#)
      try cluster.initialize()
      try cluster.startAll()
      let details = try cluster.run("details", on: "n2", port: 9080)
      try cluster.waitUntilServed("/details/0", through: "n1")
      for node in ["n1", "n3"] { try cluster.process(node).signal(SIGSTOP) }
      // Until then n2 may sign for itself, also after a certificate has ended.
      let lastAuthorityEnds = ContinuousClock.now + .seconds(12)
      try eventually("the CA that the others know to end") { ContinuousClock.now > lastAuthorityEnds }

      try eventually("n2 to be not ready") {
        let status = try cluster.status("n2")
        return !status.ready && status.notes.contains { $0.contains("default/bookinfo-details has expired") }
      }
      try eventually("details to be told") { details.output.contains("unhealthy, the certificate of service account") }
      #expect(try cluster.healthy("details", at: "n2").isEmpty)
      try cluster.waitUntilServed("/details/0", through: "n2")
      let ratings = try cluster.launch("ratings", on: "n2", port: 9081)
      try eventually("ratings to be told") {
        ratings.output.contains("starting, the certificate of service account default/bookinfo-ratings has not been issued yet")
      }
      try eventually("its own node to try ratings") {
        try cluster.endpoints(of: "ratings", at: "n2").map(\.health) == ["unreachable"]
      }

      for node in ["n1", "n3"] { try cluster.process(node).signal(SIGCONT) }
      try cluster.waitUntilFormed()
      for node in cluster.names { try cluster.waitUntilServed("/details/0", through: node) }
      try eventually("ratings to be healthy") { try !cluster.healthy("ratings", at: "n1").isEmpty }
    }

    /// Serials of the authorities that a node trusts.
    private func authorities(_ cluster: TestCluster, at node: String) throws -> Set<String> {
      Set(try cluster.certificates(node).filter { $0.kind == "ca" }.map(\.serial))
    }

    /// Serials of the node's and its workloads' certificates, by node.
    private func leaves(_ cluster: TestCluster) throws -> [Set<String>] {
      try cluster.names.map { node in Set(try cluster.certificates(node).filter { $0.kind != "ca" }.map(\.serial)) }
    }
  }
}
