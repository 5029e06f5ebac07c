import AdminProtocol
import FoundationEssentials
import Glibc
import Primitives
import TestSupport
import Testing

extension ProcessTests {
  /// What all commands promise: JSON, and which node they ask. A new command has to be added to one of the lists.
  @Suite struct EveryCommand {
    /// They ask another node when this host's first one is down. In this order, each succeeds in a healthy cluster.
    private static let ofCluster = [
      "members", "nodes list", "roles", "roles list", "actors", "actors list", "site list", "status", "services -A",
      "services absent",
      "workload list -A", "top", "top edges", "dashboard --no-browser", "cert list", "version", "explain --latest",
      "describe service reviews", "config listeners", "config routes", "config clusters", "proxy-config endpoints",
      "apply -f DIR/rule.yaml", "get dr", "edit dr plain", "cluster export -A", "history", "analyze --failure-threshold error",
      "delete dr plain", "delete dr --all --ignore-not-found", "trial list", "rollout", "rollout status -A", "gateway",
      "gateway list -A", "gateway adopt nginx", "gateway release nginx", "policy suggest -A", "policy check -f DIR/rule.yaml",
      "secret create generic a --from-literal a=b --replace", "cert ca", "cert ca built-in", "token create --ttl 7d",
      "token list",
      "cluster kubeconfig list", "cluster backup DIR/backup", "cluster diagnose DIR/report.tar.gz", "cluster rotate-gossip-key",
      "roles transfer discovery n2",
      "cluster rotate-join-secret", "cluster revoke-permission kubeconfigs", "workload floating-address add 192.0.2.100",
      "workload floating-address list",
      "workload floating-address remove 192.0.2.100", "policy lift",
    ]
    /// The same, but the cluster of this test refuses them.
    private static let ofClusterRefused = [
      "services forget none", "rollback 999999", "trial", "trial status", "trial abort", "rollout start none --to v2",
      "rollout promote none", "rollout abort none", "rollout undo none", "policy allow a none", "expose none a.example",
      "token revoke none",
      "node grant none --allow a", "node forget none", "cluster kubeconfig revoke none", "cluster kubeconfig release none",
      "site invite Bad_",
      "site join DIR/rule.yaml", "site dial none a:1", "site remove none", "site domain Bad_", "cert ca use DIR/ca",
      "tap --status none",
    ]
    /// They act on a node. In this order, each succeeds for n3.
    private static let ofNode = [
      "node drain", "node undrain", "gateway add extra --port 18080", "gateway remove extra",
      "cluster kubeconfig -f DIR/kubeconfig", "node leave",
    ]
    /// The same, but run only while n1 is down.
    private static let ofNodeOnlyRefused = ["node reload", "stop", "workload withdraw none"]
    /// Other tests run these, since they need root, systemd, a stopped node or further files.
    private static let notRun = [
      "demo", "bootstrap", "join", "cluster init", "start", "check", "run", "exec", "adopt", "attach", "detach",
      "workload grant-user",
      "cluster restore", "cluster recover-quorum", "completion", "node maintenance begin", "node maintenance end",
      "node clean-firewall", "node close-ports",
      "workload container-runtime install", "workload container-runtime remove", "workload container-runtime hold",
    ]

    private func run(_ line: String, _ cluster: TestCluster, node: String? = nil) throws -> TestCluster.CommandResult {
      let words = line.replacing("DIR", with: cluster.directory).words
      return try cluster.command(words + ["-o", "json"], node: node, environment: ["VISUAL=true", "MESH_NODE="])
    }

    private func expectJSON(_ result: TestCluster.CommandResult, _ line: String) {
      let limits = JSONValue.Limits(bytes: 1 << 24, depth: 64, values: 1 << 20)
      #expect(
        result.status == 0 && (try? JSONValue(parsing: Array(result.output.utf8), limits: limits)) != nil, "\(line): \(result)")
    }

    private func started() throws -> TestCluster {
      let cluster = try TestCluster()
      expectJSON(try run("cluster init", cluster), "init")
      try cluster.startAll()
      try write(TestConfiguration.rule("plain"), to: "\(cluster.directory)/rule.yaml")
      try #require(mkdir("\(cluster.directory)/ca", 0o700) == 0)
      try write("none", to: "\(cluster.directory)/ca/ca-cert.pem")
      return cluster
    }

    @Test func `the lists have every command, as its help describes it`() throws {
      let pages = try TestCluster(nodes: 1).helpPages()
      let fallingBack = Self.ofCluster + Self.ofClusterRefused + ["secret create tls", "config endpoints", "cert keep"]
      let staying = Self.ofNode + Self.ofNodeOnlyRefused + Self.notRun
      for (name, page) in pages {
        let lines = page.contains("if that is down, another node") ? fallingBack : staying
        #expect(lines.contains { $0.words.starts(with: name.words) }, "\(name)")
      }
    }

    @Test func `with -o json, standard output is JSON`() throws {
      let cluster = try started()
      for line in Self.ofCluster + ["analyze --list"] { expectJSON(try run(line, cluster), line) }
      let token = try cluster.makeToken([])
      expectJSON(try run("token revoke \(token.id)", cluster), "token revoke")
      let exported = try run("cluster export", cluster).output
      let applied = try cluster.command(["apply", "-f", "-"], input: exported)
      #expect(applied.output.contains("service/reviews unchanged") && !applied.output.contains("configured"), "\(applied)")
      for line in Self.ofNode { expectJSON(try run(line, cluster, node: "n3"), line) }
    }

    @Test func `only commands about the cluster ask another node`() throws {
      let cluster = try started()
      let watchers = try ["members --watch", "get dr --watch -o name"].enumerated().map { index, line in
        try RunningProcess(
          [Programs.meshNode] + line.words + ["--config", cluster.clusterFile], log: cluster.logPath("watch-\(index)"))
      }
      defer { for watcher in watchers { watcher.kill() } }
      #expect(try cluster.command(["apply", "-f", "-"], input: TestConfiguration.rule("first")).status == 0)
      try eventually("both watches to run") { watchers[0].output.contains("n1*") && watchers[1].output.contains("first") }

      try cluster.process("n1").signal(SIGSTOP)
      let frozen = try run("members", cluster)
      #expect(frozen.status == 0 && frozen.errors.contains("node n1 does not answer; asking n"), "\(frozen)")
      try eventually("both watches to ask another node") { watchers.allSatisfy { $0.output.contains("; asking n") } }
      try cluster.end("n1")
      try eventually("n1 to be dead") { try ["n2", "n3"].allSatisfy { try cluster.state(of: "n1", at: $0) == "dead" } }
      try eventually("a change without n1") { try run("apply -f DIR/rule.yaml", cluster).status == 0 }
      try eventually("the watch to show it") { watchers[1].output.contains("ADDED destinationrule/plain") }
      #expect(watchers[1].output.ranges(of: "first").count == 1)

      for line in Self.ofCluster + Self.ofClusterRefused {
        let result = try run(line, cluster)
        #expect(result.errors.contains("node n1 is not running; asking n"), "\(line): \(result)")
      }
      for line in Self.ofNode + Self.ofNodeOnlyRefused + ["members --node n1"] {
        let result = try run(line, cluster)
        #expect(result.status == 1 && result.errors.contains("other nodes on this host: n2, n3"), "\(line): \(result)")
      }
      #expect(try cluster.command(["members"], environment: ["MESH_NODE=n1"]).status == 1)
      let check = try cluster.command(["check"])
      #expect(check.status == 1 && check.output.contains("n1 is not running"), "\(check)")
      try completes(cluster)
      expectJSON(try run("node forget n1", cluster), "forget")
    }

    private func completes(_ cluster: TestCluster) throws {
      let replies: KeyValuePairs = [
        "node drain ": "n1 n2 n3", "status --node=": "--node=n1 --node=n2 --node=n3", "describe service r": "ratings reviews",
        "get vs e": "entrance", "delete vs/e": "vs/entrance", "get -n d": "default", "get -n other vs ": "",
        "roles transfer d": "discovery", "node drain --node n1 ": "",
      ]
      var runs = 0
      for (line, expected) in replies {
        let words = line.split(separator: " ", omittingEmptySubsequences: false).map(String.init)
        // A node that takes more than a second gives no names.
        try eventually("'\(line)' to be completed with '\(expected)'") {
          runs += 1
          let process = try RunningProcess(
            [Programs.meshNode, "__complete", "--config", cluster.clusterFile] + words, log: cluster.logPath("complete-\(runs)")
          )
          return try process.ended() == 0
            && process.output.split(separator: "\n").dropFirst().joined(separator: " ") == expected
        }
      }
    }

    @Test func `stop keeps the vote, and leave asks first`() throws {
      let cluster = try started()
      let voters = { try cluster.status("n1").consensus.voters.sorted() }
      try eventually("three voters") { try voters() == cluster.names }
      let leave = "\(Programs.meshNode) node leave --config \(cluster.clusterFile)"
      try write("n\n", to: "\(cluster.directory)/answer")
      let asked = try RunningProcess(
        ["/usr/bin/script", "-qec", leave, "/dev/null"], log: cluster.logPath("leave"), input: "\(cluster.directory)/answer")
      #expect(try asked.ended() == 1 && asked.output.contains("permanently? [y/N]"), "\(asked.output)")

      let node = try cluster.process("n3")
      node.signal(SIGSTOP)
      expectJSON(try run("stop n3", cluster), "stop")
      #expect(!node.isRunning && node.result == 0)
      #expect(try voters() == cluster.names)

      // The process id that the stopped node has recorded may be a stranger's by now.
      try write("\(cluster.process("n2").pid)\n", to: "\(cluster.dataDirectory("n3"))/node.lock")
      let again = try run("stop n3", cluster)
      #expect(again.status == 1 && again.errors.contains("n3 is not running"), "\(again)")
      try cluster.startAll()
    }
  }
}
