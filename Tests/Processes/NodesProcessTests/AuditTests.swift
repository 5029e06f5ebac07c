import Glibc
import Nodes
import TestSupport
import Testing

extension ProcessTests {
  /// Decisions and changes that leave a trace, over several nodes.
  @Suite struct Auditing {
    private static func policy(_ name: String, _ action: String, dryRun: Bool) -> String {
      """
      apiVersion: security.istio.io/v1
      kind: AuthorizationPolicy
      metadata: { name: \(name), annotations: { istio.io/dry-run: "\(dryRun)" } }
      spec:
        selector: { matchLabels: { app: details } }
        action: \(action)
        rules: [{ to: [{ operation: { methods: [GET] } }] }]

      """
    }

    private func auditLog(_ node: String, _ cluster: TestCluster) -> [Substring] {
      text(of: "\(cluster.dataDirectory(node))/mesh-audit.log").split(separator: "\n")
    }

    @Test func aDryRunIsCountedOverAllNodesAndChangesNoAnswer() throws {
      let cluster = try TestCluster()
      try cluster.initialize()
      try cluster.startAll()
      for node in ["n2", "n3"] { try cluster.run("details", on: node, port: 9080) }
      try cluster.waitUntilServed("/details/0", through: "n1")
      let applied = try cluster.command(
        ["apply", "--wait", "-f", "-"], node: "n2", input: Self.policy("no-get", "DENY", dryRun: true))
      #expect(applied.status == 0 && !applied.output.contains("not enforced"), "\(applied.output)")
      let row = try cluster.command(["get", "authorizationpolicy"], node: "n3").output.split(separator: "\n").last
      #expect(row?.hasSuffix("no") == true, "it is not in force: \(row ?? "")")
      for _ in 0..<10 { #expect(try cluster.get("/details/0", through: "n1").status == 200) }
      let described = try cluster.command(["describe", "authorizationpolicy", "no-get"], node: "n1")
      #expect(described.output.contains("would have denied 10 and allowed 0"), "\(described.output)\(described.errors)")
      let sums = try ["n2", "n3"].map { node in
        try cluster.metrics(node).split(separator: "\n").first {
          $0.hasPrefix("mesh_authorization_dry_run_total{") && $0.contains(#"policy="no-get""#) && $0.contains(#"="denied""#)
        }?.split(separator: " ").last.flatMap { Int($0) } ?? 0
      }
      #expect(sums.reduce(0, +) == 10)

      #expect(
        try cluster.command(["apply", "--wait", "-f", "-"], node: "n3", input: Self.policy("no-get", "DENY", dryRun: false))
          .status == 0)
      #expect(try cluster.get("/details/0", through: "n1").status == 403)
      try eventually("the refused call to be in one audit log") {
        let lines = auditLog("n2", cluster) + auditLog("n3", cluster)
        return lines.count { $0.contains(#""decision":"denied","action":"DENY","policy":"default/no-get""#) } == 1
      }
    }

    @Test func aChangeIsWrittenByTheNodeThatWasAskedAndByTheOneThatDecided() throws {
      let cluster = try TestCluster()
      try cluster.initialize()
      try cluster.startAll()
      #expect(
        try cluster.command(["apply", "--wait", "-f", "-"], node: "n2", input: TestConfiguration.rule("told")).status == 0)
      #expect(try cluster.command(["apply", "-f", "-"], node: "n2", input: TestConfiguration.rule("told")).status == 0)
      #expect(try cluster.command(["delete", "dr", "told"], node: "n3").status == 0)
      #expect(try cluster.command(["token", "create"], node: "n1").status == 0)
      func changes(_ node: String, _ what: String) -> [Substring] {
        auditLog(node, cluster).filter { $0.contains(what) && !$0.contains(#""event":"decided""#) }
      }
      try eventually("all changes to be written") {
        cluster.names.flatMap { changes($0, #""name":"told""#) }.count == 2 && !changes("n1", "create-token").isEmpty
      }
      let created = try #require(changes("n2", #""name":"told""#).first)
      #expect(
        created.contains(#""event":"configuration","action":"apply","revision":"#) && created.contains(#""uid":\#(getuid())"#))
      #expect(created.contains(#"{"kind":"DestinationRule","namespace":"default","name":"told","change":"created"}"#))
      #expect(changes("n3", #""name":"told""#).first?.contains(#""action":"delete""#) == true)
      #expect(changes("n1", "create-token").first?.contains(#""event":"membership""#) == true)
      for name in cluster.names {
        try eventually("one line to say that \(name) has joined") {
          cluster.names.flatMap { changes($0, #""action":"join","name":"\#(name)""#) }.count == 1
        }
      }

      // Of all three nodes, at least two have to ask another one.
      let user = String(cString: try #require(getpwuid(getuid())).pointee.pw_name)
      for name in cluster.names {
        #expect(try cluster.command(["apply", "-f", "-"], node: name, input: TestConfiguration.rule("by-\(name)")).status == 0)
        #expect(try cluster.command(["token", "create"], node: name).status == 0)
      }
      for action in ["apply", "create-token"] {
        try eventually("the deciding node to name node and person for \(action)") {
          let decided: [Substring] = cluster.names.flatMap { auditLog($0, cluster) }.filter {
            $0.contains(#""event":"decided","action":"\#(action)""#)
          }
          let ofUser = decided.filter { $0.hasSuffix(#"\#(user)"}"#) }.joined()
          let askers = cluster.names.filter { String(ofUser).contains(#""from_node":"\#($0)","reported_user":""#) }
          return askers.count >= 2
        }
      }
    }
  }
}
