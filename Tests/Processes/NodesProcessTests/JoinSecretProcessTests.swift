import AdminProtocol
import Cluster
import Consensus
import Glibc
import Primitives
import TestSupport
import Testing

extension ProcessTests {
  /// The one file that all hosts share, and what becomes of a node where it is another one.
  @Suite struct JoinSecrets {
    /// A cluster file that differs in the place of the join secret.
    private func file(_ cluster: TestCluster, secretOf node: String) throws -> String {
      let path = "\(cluster.directory)/\(node).json"
      try write(
        text(of: cluster.clusterFile).replacing(
          #""cluster": "proof","#, with: #""cluster": "proof", "joinSecretFile": "\#(node)-secret","#), to: path)
      return path
    }

    private func secret(_ cluster: TestCluster) -> String { text(of: "\(cluster.directory)/.mesh/join-secret") }

    /// What the node keeps of the secret, once the cluster has said that it is its own.
    private func kept(_ node: String, _ cluster: TestCluster) -> String {
      text(of: "\(cluster.dataDirectory(node))/pki/join-secret")
    }

    @Test func anEditorsMarkIsNoOtherSecretAndAnEditedFileIsToldAtTheStart() throws {
      let cluster = try TestCluster()
      try cluster.initialize()
      try cluster.startAll()
      try eventually("n3 to know that it has the cluster's secret") { kept("n3", cluster) == secret(cluster) }
      try cluster.end("n3")
      let file = try file(cluster, secretOf: "n3")
      let path = "\(cluster.directory)/n3-secret"
      try write("\u{FEFF}" + secret(cluster).replacing("\n", with: "\r\n"), to: path)
      try cluster.start("n3", file: file)
      try cluster.waitUntilFormed()
      #expect(try cluster.status("n1").notes.allSatisfy { !$0.contains("join secret") })

      try cluster.end("n3")
      try write(secret(cluster).replacing("\n", with: "0\n"), to: path)
      #expect(try cluster.start("n3", file: file).ended() == 1)
      #expect(cluster.log("n3").contains("\(path) holds another join secret than the one of this node's cluster"))
      #expect(cluster.log("n3").contains("mesh-node cluster rotate-join-secret"))

      // Without its own copy the node hears from the others that the secret is wrong, before it has sealed anything with it.
      try #require(unlink("\(cluster.dataDirectory("n3"))/pki/join-secret") == 0)
      #expect(try cluster.start("n3", file: file).ended() == 1)
      #expect(cluster.log("n3").contains("\(path) holds a join secret that this node's cluster never had"))
    }

    @Test func aRunningClusterTakesANewSecretAndWhoWasAwayLearnsIt() throws {
      let cluster = try TestCluster()
      try cluster.initialize()
      let file = try file(cluster, secretOf: "n3")
      let first = secret(cluster)
      try write(first, to: "\(cluster.directory)/n3-secret")
      for node in ["n1", "n2"] { try cluster.start(node) }
      try cluster.start("n3", file: file)
      try cluster.waitUntilFormed()
      try cluster.run("details", on: "n1", port: 9080)
      try #require(try cluster.command(["apply", "-f", "-", "--wait"], input: SecureGateway.configuration).status == 0)
      try cluster.join("n4", token: cluster.makeToken([]).text, options: ["--gateway"])
      let nodes = ["n1", "n2", "n3", "n4"]
      for node in nodes { try serves(node, cluster) }
      try eventually("n3 to know that it has the cluster's secret") { kept("n3", cluster) == first }

      try cluster.end("n3")
      try eventually("n3 to be dead") { try cluster.state(of: "n3", at: "n1") == "dead" }
      let changed = try cluster.command(["cluster", "rotate-join-secret"], node: "n1")
      #expect(changed.status == 0 && changed.output.contains("1 Secrets were sealed anew"), "\(changed)")
      let second = secret(cluster)
      #expect(second != first)
      try eventually("n2 to keep the new secret") { kept("n2", cluster) == second }
      try eventually("n4, which came with a token, to keep it, too") { kept("n4", cluster) == second }

      try cluster.start("n3", file: file)
      try eventually("n3 to have learnt the new secret") { text(of: "\(cluster.directory)/n3-secret") == second }
      for node in nodes { try serves(node, cluster) }
      // Alone and from its own disk, with the secret that it has now.
      try cluster.end("n2")
      try cluster.start("n2")
      try serves("n2", cluster)
      #expect(!cluster.log("n2").contains("join secret than"))

      // Who knows the former secret only is let in by nobody.
      try cluster.end("n3")
      let data = cluster.dataDirectory("n3")
      try #require(rename(data, "\(data)-away") == 0)
      try write(first, to: "\(cluster.directory)/n3-secret")
      try cluster.start("n3", file: file)
      try eventually("n1 to refuse the former secret") { cluster.log("n1").contains("its join secret is not this node's") }
    }

    private func serves(_ node: String, _ cluster: TestCluster) throws {
      try eventually("\(node) to serve with the certificate of the Secret") {
        try SecureGateway.get("/details/0", from: cluster.address(node)).contains(" 200 ")
      }
    }

    @Test func aDataDirectoryFromBeforeClustersHadAnIdentityGetsOne() throws {
      let cluster = try TestCluster(nodes: 1)
      try cluster.initialize()
      let node = try NodeName("n1")
      let state = ControlState().restored(on: node) { $1 }
      #expect(state.identity == nil)
      try createDirectories(cluster.dataDirectory("n1"))
      try OfflineRecovery.begin(state, directory: cluster.dataDirectory("n1"), cluster: "proof", node: node)
      try cluster.startAll()
      try eventually("the cluster to tell its join secret from others") { kept("n1", cluster) == secret(cluster) }
    }

    @Test func aNodeThatBeganAClusterByItselfIsNotTakenForAMember() throws {
      let cluster = try TestCluster(nodes: 2)
      try cluster.initialize()
      let alone = "\(cluster.directory)/alone.json"
      let lines = text(of: cluster.clusterFile).split(separator: "\n").filter { !$0.contains(#""name": "n1""#) }
      try write(lines.joined(separator: "\n"), to: alone)
      try cluster.start("n2", file: alone)
      try eventually("n2 to have a cluster") { !kept("n2", cluster).isEmpty }
      try cluster.end("n2")

      try cluster.start("n1")
      try eventually("n1 to have a cluster") { !kept("n1", cluster).isEmpty }
      try cluster.start("n2")
      for node in ["n1", "n2"] {
        try eventually("\(node) to say that there are two clusters") {
          cluster.log(node).contains("each of the two has begun a cluster 'proof' of its own")
        }
      }
      try eventually("n2 not to be ready") {
        let status = try cluster.status("n2")
        return !status.ready && status.notes.contains { $0.contains("move its data directory away") }
      }

      try cluster.end("n2")
      let data = cluster.dataDirectory("n2")
      try #require(rename(data, "\(data)-own") == 0)
      try cluster.start("n2")
      try cluster.waitUntilFormed()
    }
  }
}
