import AdminProtocol
import Glibc
import TestSupport
import Testing

extension ProcessTests {
  @Suite(.enabled(if: Installed.openssl, "openssl is missing")) struct Authorities {
    /// Issuers of what a node shows to others.
    private func issuers(_ cluster: TestCluster) throws -> Set<String> {
      Set(
        try cluster.names.flatMap { try cluster.certificates($0).filter { $0.kind == "node" || $0.kind == "workload" } }.map(
          \.issuer))
    }

    @Test func anOperatorsAuthorityTakesOverAndGivesBackWithoutAFailedRequest() throws {
      let cluster = try TestCluster()
      try cluster.initialize()
      try cluster.startAll()
      try cluster.run("details", on: "n2", port: 9080)
      for node in cluster.names { try cluster.waitUntilServed("/details/0", through: node) }
      let traffic = [("n1", true), ("n3", false)].map { node, keepsAlive in
        LightTraffic(to: cluster.address(node), "/details/0", keepsAlive: keepsAlive)
      }
      for name in ["First", "Second"] {
        let folder = "\(cluster.directory)/\(name)"
        guard mkdir(folder, 0o700) == 0 else { throw Unexpected("mkdir \(folder)") }
        let files = try AuthorityFiles(in: folder, name: name)
        let used = try cluster.command(["cert", "ca", "use", folder], node: "n1")
        #expect(used.status == 0 && used.output.contains("CN=Mesh"), "\(used)")
        #expect(try issuers(cluster).allSatisfy { $0.contains("O=\(name)") })
        try traffic[1].waitForSuccesses(20)

        let key = text(of: files.path("ca-key.pem")).split(separator: "\n")[1]
        let shown = try cluster.command(["get", "secret", "cacerts", "-n", "istio-system", "-o", "yaml"], node: "n1")
        #expect(shown.status == 0 && !shown.output.contains(key))
        #expect(!cluster.names.contains { cluster.log($0).contains(key) })
      }
      // A node that was away knows whom to believe.
      #expect(traffic[1].stop().failures == [])
      try cluster.end("n3", with: SIGTERM)
      try cluster.startAll()
      try cluster.waitUntilServed("/details/0", through: "n3")

      let back = try cluster.command(["cert", "ca", "built-in"], node: "n2")
      #expect(back.status == 0, "\(back)")
      #expect(try issuers(cluster).allSatisfy { $0.contains("O=cluster.local") })
      try eventually("the operator's root to be trusted no more") { try cluster.authorities(at: "n1") == 3 }
      try traffic[0].waitForSuccesses(20)
      #expect(traffic[0].stop().failures == [])

      let wrong = try cluster.command(["cert", "ca", "use", cluster.directory], node: "n1")
      #expect(wrong.status != 0 && wrong.errors.contains("has none of ca-cert.pem"))
    }
  }
}
