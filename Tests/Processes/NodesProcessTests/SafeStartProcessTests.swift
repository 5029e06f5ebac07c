import Cluster
import Dispatch
import Glibc
import NodeSetup
import TestSupport
import Testing

@testable import Admin
@testable import AdminProtocol
@testable import MeshActors
@testable import Nodes

extension ProcessTests {
  @Suite struct SafeStarts {
    private static let policy = """
      apiVersion: security.istio.io/v1
      kind: AuthorizationPolicy
      metadata: { name: no-posts }
      spec:
        selector: { matchLabels: { app: details } }
        action: DENY
        rules: [{ to: [{ operation: { methods: [POST] } }] }]

      """

    private func cluster() throws -> TestCluster {
      let cluster = try TestCluster(nodes: 1)
      try cluster.initialize()
      try cluster.startAll()
      return cluster
    }

    /// Ends the node by a signal once it serves a revision, and starts it again.
    private func restart(_ cluster: TestCluster, by signal: Int32, at revision: UInt64) throws {
      try eventually("revision \(revision) to be served") { try cluster.status("n1").servedRevision == revision }
      #expect(try cluster.end("n1", with: signal) == -signal)
      try cluster.start("n1")
    }

    @Test(arguments: ["delete", "rollback"])
    func `a node that crashed twice comes up without the object, closed, until that is taken back`(remedy: String) throws {
      let cluster = try cluster()
      defer { cluster.end() }
      try cluster.run("details", on: "n1", port: 9081)
      try cluster.run("ratings", on: "n1", port: 9082)
      let before = try cluster.status("n1").revision
      #expect(try cluster.command(["apply", "-f", "-", "--wait"], node: "n1", input: Self.policy).status == 0)
      let revision = try cluster.status("n1").revision
      for signal in [SIGSEGV, SIGABRT] { try restart(cluster, by: signal, at: revision) }
      #expect(cluster.log("n1").contains("error n1 crashed at revision \(revision): SIGSEGV"))

      try cluster.waitUntilServed("/ratings/0", through: "n1")
      try eventually("the guarded workload to refuse") { try cluster.get("/details/0", through: "n1").status == 403 }
      let health = try eventually("the health page to name the object") { () -> Answer? in
        let answer = try RawClient(cluster.address("n1"), TestCluster.ports.health).request("GET", "/healthz/ready")
        return answer.body.contains("safe start without AuthorizationPolicy default/no-posts:") ? answer : nil
      }
      #expect(try health.status == 503 && !cluster.status("n1").ready)

      let words = remedy == "delete" ? ["delete", "authorizationpolicy", "no-posts"] : ["rollback", "\(before)"]
      #expect(try cluster.command(words + ["--wait"], node: "n1").status == 0)
      try cluster.waitUntilServed("/details/0", through: "n1")
      try cluster.waitUntilFormed()
      // The deaths are forgotten.
      try restart(cluster, by: SIGSEGV, at: try cluster.status("n1").revision)
      try cluster.waitUntilFormed()
    }

    @Test func `kill -9 leads to no safe start`() throws {
      let cluster = try cluster()
      defer { cluster.end() }
      let revision = try cluster.status("n1").revision
      for _ in 0..<3 { try restart(cluster, by: SIGKILL, at: revision) }
      try cluster.waitUntilFormed()
      #expect(!cluster.log("n1").contains("an earlier process"))
    }

    @Test func `a node whose compiler is stuck says that it is not ready`() async throws {
      let cluster = try HostedCluster(nodes: 1)
      let node = try await cluster.start("n1")
      try await eventually("the node to be ready") { await node.reasonsNotReady.isEmpty }
      let release = DispatchSemaphore(value: 0)
      let compilation = Task { await node.snapshots.stall(at: node.cluster.view, until: release) }
      try await eventually("its status to say so") {
        let status = await ClusterStatus(node: node.services).status()
        return !status.ready && status.notes.contains { $0.contains("the compiler is stuck") }
      }
      release.signal()
      await compilation.value
      await node.snapshots.refresh()
      #expect(await node.reasonsNotReady.isEmpty)
      await cluster.stop()
    }
  }
}

extension SnapshotPublisher {
  /// A round that blocks the actor, as no accepted object can make one.
  fileprivate func stall(at view: ClusterView, until release: DispatchSemaphore) {
    crashWatch?.roundBegan(with: view.control, isTrial: false)
    release.wait()
  }
}
