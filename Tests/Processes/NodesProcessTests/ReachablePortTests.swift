import Networking
import Primitives
import TestSupport
import Testing

@testable import Admin
@testable import AdminProtocol

extension ProcessTests {
  @Suite struct ReachablePorts {
    @Test func underStrictAnApplicationOnAllAddressesIsNamedWithTheRemedy() throws {
      let cluster = try TestCluster(nodes: 2)
      try cluster.initialize()
      try cluster.startAll()
      try cluster.run("ratings", on: "n1", port: 9081)
      let application = [Programs.bookinfo, "details", "--version", "v1", "--port", "9080", "--address", "0.0.0.0"]
      try cluster.launch("details", on: "n1", port: 9080, command: application)
      try cluster.waitUntilServed("/details/0", through: "n1")
      let said = "default/details-v1 do not hold at 0.0.0.0:9080"
      func notes() throws -> [Substring] {
        try cluster.command(["status"], node: "n1").output.split(separator: "\n").filter { $0.contains(said) }
      }
      #expect(try notes() == [])
      let policy = """
        apiVersion: security.istio.io/v1
        kind: PeerAuthentication
        metadata: { name: default, namespace: istio-system }
        spec: { mtls: { mode: STRICT } }
        """
      #expect(try cluster.command(["apply", "--wait", "-f", "-"], input: policy).status == 0)
      let shown = try notes()
      #expect(shown.count == 1, "\(shown)")
      let check = try cluster.command(["check"], node: "n1")
      #expect(check.status == 1 && check.output.contains(said) && check.output.contains("--address 127.0.0.1"), "\(check)")
      for command in [["describe", "service", "details"], ["describe", "workload", "details-v1"], ["analyze"]] {
        #expect(try cluster.command(command, node: "n1").output.contains(said), "\(command)")
      }
      let elsewhere = try cluster.command(["analyze"], node: "n2")
      #expect(elsewhere.output.contains(said) && elsewhere.output.contains("(node n1)"), "\(elsewhere)")
    }
  }
}
