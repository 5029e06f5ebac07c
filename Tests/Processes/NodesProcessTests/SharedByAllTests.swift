import Cluster
import Consensus
import Glibc
import Networking
import Primitives
import TestSupport
import Testing

@testable import Admin
@testable import AdminProtocol
@testable import NodeSetup
@testable import Nodes

extension ProcessTests {
  /// Secrets and settings in clusters that have grown by tokens.
  @Suite struct SharedByAll {
    private func secretPath(_ node: String, _ cluster: TestCluster) -> String {
      "\(cluster.dataDirectory(node).dropLast(node.count))join-secret"
    }

    private func waitForSecret(of node: String, at other: String, _ cluster: TestCluster) throws {
      try eventually("\(other) to have the join secret of \(node)") {
        let secret = text(of: secretPath(node, cluster))
        return !secret.isEmpty && text(of: secretPath(other, cluster)) == secret
      }
    }

    /// Restores a backup of the node with the secret of its host, and returns what that said.
    private func restoreBackup(of node: String, _ cluster: TestCluster) throws -> String {
      let backup = "\(cluster.directory)/backup"
      #expect(try cluster.succeed(["cluster", "backup", backup], at: node).contains("with a copy of"))
      let file = "\(try cluster.home(of: "n9"))/cluster.json"
      try write(#"{"cluster": "restored", "nodes": [{"name": "n9", "address": "\#(cluster.address("n9"))"}]}"#, to: file)
      try cluster.succeed(["cluster", "init"], at: "n9")
      return try cluster.succeed(["cluster", "restore", backup, "--former-secret", secretPath(node, cluster)], at: "n9")
    }

    @Test func theJoinSecretOutlivesTheFirstHost() throws {
      let cluster = try TestCluster.grown()
      try cluster.succeed(["apply", "-f", "-"], at: "n1", input: SecureGateway.configuration)
      for node in ["n2", "n3"] { try waitForSecret(of: "n1", at: node, cluster) }
      try cluster.end("n1")
      try cluster.waitUntilWritable(["n2", "n3"])
      #expect(try cluster.succeed(["cluster", "rotate-join-secret"], at: "n2").contains("1 Secrets were sealed anew"))
      try waitForSecret(of: "n2", at: "n3", cluster)
      #expect(try cluster.command(["check"], at: "n3").output.contains("this host has the join secret; keep a copy"))
      #expect(try !restoreBackup(of: "n3", cluster).contains("not readable"))
    }

    /// As earlier versions left it: the survivors have the key of the Secrets alone.
    @Test func aJoinSecretThatWentWithTheFirstHostIsNamedAndReplaced() throws {
      let cluster = try TestCluster.grown()
      try cluster.succeed(["apply", "-f", "-"], at: "n1", input: SecureGateway.configuration)
      for node in ["n2", "n3"] { try waitForSecret(of: "n1", at: node, cluster) }
      for node in ["n1", "n2", "n3"] { try cluster.end(node, with: SIGTERM) }
      for node in ["n2", "n3"] {
        for path in [secretPath(node, cluster), "\(cluster.dataDirectory(node))/pki/join-secret"] { unlink(path) }
        try cluster.restart(node)
      }
      try cluster.waitUntilWritable(["n2", "n3"])
      #expect(try cluster.status("n2").notes.contains { $0.contains("no member has given this node the join secret") })
      #expect(
        try cluster.command(["cluster", "backup", "-"], at: "n2").errors.contains("run mesh-node cluster rotate-join-secret"))
      #expect(try cluster.succeed(["cluster", "rotate-join-secret"], at: "n2").contains("1 Secrets were sealed anew"))
      try waitForSecret(of: "n2", at: "n3", cluster)
      #expect(try !restoreBackup(of: "n3", cluster).contains("not readable"))
      try cluster.restart("n1")
      try waitForSecret(of: "n2", at: "n1", cluster)
    }

    @Test func aBackupNamesTheDomainsThatItsPoliciesAreWrittenWith() throws {
      let cluster = try TestCluster(nodes: 1, settings: #""trustDomain": "shop.example", "domain": "shop.lan","#)
      try cluster.initialize()
      try cluster.startAll()
      let backup = "\(cluster.directory)/backup"
      try eventually("the file of the restored cluster to have both domains") {
        try cluster.succeed(["cluster", "backup", backup], at: "n1")
        let source = try RestoreSource(path: backup, formerSecret: nil)
        let text = ClusterFile.text(
          bootstrapping: try DNSLabel(source.nextName), as: try NodeName("a"), address: "192.0.2.1", secondAddress: nil,
          locality: "", isGateway: false, domains: source.domains)
        let file = try ClusterFile(parsing: Array(text.utf8), path: "cluster.json")
        return [file.cluster.string, file.trustDomain, file.domain] == ["proof-2", "shop.example", "shop.lan"]
      }
    }

    @Test func aNodeThatIsShutOutLosesItsTokensAndTheJoinSecret() throws {
      let cluster = try TestCluster.grown()
      try waitForSecret(of: "n1", at: "n3", cluster)
      let (own, other) = (try cluster.token(at: "n3"), try cluster.token(at: "n1"))
      let backup = "\(cluster.directory)/backup"
      try cluster.succeed(["cluster", "backup", backup], at: "n1")
      let bytes = try readFile(backup, bytesMax: 1 << 20)
      #expect(try bytes.firstRange(of: JoinTokenText(parsing: other).key) == nil)
      #expect(try Backup(bytes: bytes).state.gossipKeys.isEmpty)
      try eventually("the backup to be audited") {
        text(of: "\(cluster.dataDirectory("n1"))/mesh-audit.log").contains(#""action":"backup""#)
      }

      let said = try cluster.succeed(["node", "forget", "--force", "n3"], at: "n1")
      #expect(said.contains("all join tokens are revoked") && said.contains("has a new join secret"), "\(said)")
      try waitForSecret(of: "n1", at: "n2", cluster)
      #expect(text(of: secretPath("n3", cluster)) != text(of: secretPath("n1", cluster)))
      try cluster.end("n3")
      for (node, token) in [("n3", own), ("n4", other)] { try cluster.join(node, token: token) }
      for node in ["n3", "n4"] {
        try eventually("\(node) to be refused") { cluster.log(node).contains("does not know this join token") }
      }
      #expect(try cluster.authorities(at: "n1") == 2)
    }

    @Test func settingsOfASharedFileAreStoredAndFollowItsEdits() throws {
      let cluster = try TestCluster(nodes: 1, settings: #""certificates": { "nodeSeconds": 7200 },"#)
      try cluster.initialize()
      try cluster.startAll()
      try eventually("the log to have the settings") { cluster.log("n1").contains("nodeSeconds 7200") }
      try cluster.end("n1", with: SIGTERM)
      try write(text(of: cluster.clusterFile).replacing(#""nodeSeconds": 7200"#, with: ""), to: cluster.clusterFile)
      try cluster.restart("n1")
      try eventually("the log to have the default again") { cluster.log("n1").contains("nodeSeconds 86400") }
    }

    @Test func settingsOfOneFileHoldOnNodesThatCameWithAToken() throws {
      let cluster = try TestCluster.grown(settings: #""certificates": { "nodeSeconds": 7200, "authoritySeconds": 720000 },"#)
      func life(_ file: String, of node: String) throws -> Int64 {
        let certificate = try #require(try Certificate.load("\(cluster.dataDirectory(node))/pki/\(file)-cert.pem").first)
        return certificate.notAfter - certificate.notBefore - TLSLimits.certificateBackdateSeconds
      }
      #expect(try life("ca", of: "n2") == 720_000)
      try eventually("the log to have the settings") {
        ["n1", "n2", "n3"].contains { cluster.log($0).contains("nodeSeconds 7200") }
      }

      // The files of n2 and n3 still say 7200.
      try cluster.end("n1", with: SIGTERM)
      try write(
        text(of: cluster.clusterFile).replacing(#""nodeSeconds": 7200"#, with: #""nodeSeconds": 100"#), to: cluster.clusterFile)
      try cluster.restart("n1")
      try eventually("the log to have the edit") { cluster.log("n1").contains("nodeSeconds 100") }
      try cluster.end("n1", with: SIGTERM)
      try cluster.end("n3", with: SIGTERM)
      unlink("\(cluster.dataDirectory("n3"))/pki/node-cert.pem")
      try cluster.restart("n3")
      try eventually("n2 or n3 to sign by the edit") { try life("node", of: "n3") == 100 }
    }
  }
}
