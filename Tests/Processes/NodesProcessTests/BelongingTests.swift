import Glibc
import Nodes
import TestSupport
import Testing

extension ProcessTests {
  /// Who belongs to the cluster: not whoever once did.
  @Suite struct Belonging {
    @Test func aForgottenNodeIsRefusedByAllUntilItHasAToken() throws {
      let cluster = try TestCluster(nodes: 4)
      try cluster.initialize()
      try cluster.startAll()
      try eventually("n4 to trust all authorities") { try cluster.authorities(at: "n4") == 4 }
      // n4 misses what follows. Both have written down whom they trust.
      for node in ["n4", "n3"] { try cluster.end(node, with: SIGTERM) }
      try eventually("n3 to be gone") { try cluster.state(of: "n3", at: "n1") == "left" }
      let forgotten = try cluster.command(["node", "forget", "n3"], node: "n1")
      #expect(forgotten.status == 0, "\(forgotten)")

      // Its disk on a host without the secret: all that speaks for it is a certificate that is still good.
      let bare = "\(cluster.directory)/bare.json"
      try write(
        text(of: cluster.clusterFile).replacing(
          #""cluster": "proof","#, with: #""cluster": "proof", "joined": true, "joinSecretFile": "nowhere","#), to: bare)
      for node in ["n1", "n2"] { try cluster.process(node).signal(SIGSTOP) }
      try cluster.start("n4")
      try cluster.start("n3", file: bare)
      try eventually("n4 to take n3 for a member still") { try cluster.state(of: "n3", at: "n4") == "alive" }
      for node in ["n1", "n2"] { try cluster.process(node).signal(SIGCONT) }
      try eventually("n4 to end its link with n3") { cluster.log("n4").contains("n3 was removed from the cluster") }
      for node in ["n1", "n2", "n4"] {
        try eventually("\(node) to refuse n3") {
          // Who has forgotten its authority already says so of the certificate.
          try ["n3 was forgotten by the cluster", "it did not prove that it knows the join secret"]
            .contains { cluster.log(node).contains($0) } && cluster.state(of: "n3", at: node) != "alive"
        }
      }

      try cluster.end("n3")
      let before: Int = cluster.log("n3").count
      try cluster.start("n3")
      try eventually("the join secret to be refused too") { cluster.log("n3").dropFirst(before).contains("a new token only") }
      try cluster.end("n3")
      try cluster.start("n3", options: ["--token", cluster.token(at: "n1")])
      try cluster.waitUntilFormed()
    }

    @Test func aForgottenNodeJoinsAnewWithATokenInItsOldFolder() throws {
      let cluster = try TestCluster(nodes: 1)
      try cluster.initialize()
      try cluster.startAll()
      let first = try cluster.makeToken([])
      let process = try cluster.join("n2", token: first.text)
      try eventually("n2 to be a member") { try cluster.state(of: "n2", at: "n1") == "alive" }
      let commandLine = text(of: "/proc/\(process.pid)/cmdline")
      #expect(commandLine.contains("--token") && !commandLine.contains(first.text), "every user of the host can read it")

      try cluster.end("n2", with: SIGTERM)
      try eventually("n2 to be gone") { try cluster.state(of: "n2", at: "n1") == "left" }
      #expect(try cluster.command(["node", "forget", "n2"]).status == 0)
      try cluster.start("n2", file: cluster.file(of: "n2"))
      try eventually("n2 to be told how it comes in") { cluster.log("n2").contains("mesh-node token create") }
      try cluster.end("n2")
      #expect(try cluster.state(of: "n2", at: "n1") != "alive")

      let second = "\(cluster.directory)/token"
      try write(try cluster.makeToken([]).text, to: second)
      try cluster.join("n2", token: "@\(second)")
      try eventually("n2 to be a member again") { try cluster.state(of: "n2", at: "n1") == "alive" }
      try eventually("n2 to be trusted again") { try cluster.authorities(at: "n1") == 2 }
    }

    @Test func aTokenIsReadFromStandardInputAndLetsIntoItsOwnClusterOnly() throws {
      let cluster = try TestCluster(nodes: 1)
      try cluster.initialize()
      try cluster.startAll()
      let cut = try cluster.command(["start", "--token", "-"], input: "mesh1-12")
      #expect(cut.status == 1 && cut.errors.contains("the join token is not whole"), "\(cut)")
      let other = "\(cluster.directory)/other.json"
      try write(text(of: cluster.clusterFile).replacing(#""cluster": "proof""#, with: #""cluster": "other""#), to: other)
      let foreign = try cluster.command(["start", "--token", "-"], input: cluster.makeToken([]).text, file: other)
      #expect(foreign.status == 1 && foreign.errors.contains("the token is for cluster 'proof'"), "\(foreign)")
      #expect(foreign.errors.contains("join in an empty folder"))
    }

    @Test func whatOthersCouldReadIsClosedWithALine() throws {
      let cluster = try TestCluster(nodes: 1)
      try cluster.initialize()
      try cluster.startAll()
      try cluster.end("n1")
      let data = cluster.dataDirectory("n1")
      let open: [(path: String, mode: mode_t)] = [(data, 0o755), ("\(data)/pki", 0o750), ("\(data)/pki/ca-key.pem", 0o644)]
      for item in open { chmod(item.path, item.mode) }
      // Left by a node that was killed while it renewed its certificate.
      let draft = "\(data)/pki/node-cert.pem.0123456789abcdef"
      try write("", to: draft)
      try cluster.startAll()
      #expect(access(draft, F_OK) != 0)
      for item in open {
        var info = stat()
        #expect(stat(item.path, &info) == 0 && info.st_mode & 0o067 == 0, "\(item.path)")
        #expect(cluster.log("n1").contains("\(item.path), and no longer can"))
      }
    }
  }
}
