import MeshActors
import MeshObjects
import NodeSetup
import Primitives
import TestSupport
import Testing

@testable import Admin
@testable import AdminProtocol
@testable import Nodes

extension ProcessTests {
  /// A node that stops while a client stays.
  @Suite struct Stopping {
    /// A request to an application that never answers; it ends with the client.
    private func hangingRequest(to service: String, through outbound: UInt16, of node: NodeRuntime) throws -> RawClient {
      let client = try RawClient(node.node.address, outbound)
      client.send("GET http://\(service):9080/ HTTP/1.1\r\nhost: \(service):9080\r\n\r\n")
      return client
    }

    @Test func aNodeEndsWhateverIsOpen() async throws {
      let cluster = try HostedCluster(nodes: 1)
      let node = try await cluster.start("n1")
      let application = try cluster.silentApplication(on: node, port: 9080)
      let outbound = try await cluster.register("details", on: node, port: 9080)
      let client = try hangingRequest(to: "details", through: outbound, of: node)
      try await eventually("the request to be under way") {
        await ClusterStatus(node: node.services).status().requests.total == 1
      }
      await cluster.stop(drain: .seconds(1))
      // The client was there to the end.
      client.shutDownSending()
      application.release()
    }

    @Test func whileAClientStaysAStoppingNodeServesEachNewRevisionAndIsWaitedFor() async throws {
      let cluster = try HostedCluster(nodes: 3)
      let (first, second) = (try await cluster.start("n1"), try await cluster.start("n2"))
      let third = try await cluster.start("n3")
      let applications = [
        try cluster.silentApplication(on: first, port: 9081), try cluster.silentApplication(on: second, port: 9080),
      ]
      _ = try await cluster.register("details", on: second, port: 9080)
      let outbound = try await cluster.register("caller", on: first, port: 9081)
      try await eventually("n1 to know details") {
        await first.services.serviceDirectory.services().contains {
          $0.name == "details" && $0.endpoints.contains { $0.health == "healthy" }
        }
      }
      var clients = [try hangingRequest(to: "details", through: outbound, of: first)]
      try await eventually("the request to be under way") {
        await ClusterStatus(node: first.services).status().requests.total == 1
      }
      let stopping = Task { await first.stop(drain: .seconds(600)) }
      try await eventually("n1 to take no new client") { (try? RawClient(first.node.address, outbound)) == nil }

      for number in 1...3 {
        let source = ConfigSource(name: "rule.yaml", text: TestConfiguration.rule("late-\(number)"))
        let change = ConfigChange(.apply([source], isStrict: false), author: "test")
        let reply = try await second.configuration.submit(change, deadline: .now + .seconds(30))
        let outcome = await second.serving.wait(for: reply.revision, deadline: .now + .seconds(30))
        #expect(outcome.serving == [first, second, third].map(\.node.name), "\(outcome)")
        #expect(await first.snapshots.servedRevision >= reply.revision)
      }
      clients.removeAll()
      await stopping.value
      let reply = try await second.configuration.submit(
        ConfigChange(
          .apply([.init(name: "rule.yaml", text: TestConfiguration.rule("later"))], isStrict: false), author: "test"),
        deadline: .now + .seconds(60))
      let outcome = await second.serving.wait(for: reply.revision, deadline: .now + .seconds(30))
      #expect(outcome.serving == [second, third].map(\.node.name) && outcome.lagging.isEmpty)
      cluster.forget(first)
      await cluster.stop()
      for application in applications { application.release() }
    }
  }

  @Suite struct StopPlans {
    @Test func allPartsOfAStopFitIntoItsTime() {
      let start = ContinuousClock.now
      for drain in [Duration.zero, .milliseconds(10), .seconds(1), .seconds(5), .seconds(3600)] {
        let plan = DrainPlan(drain, from: start)
        #expect(plan.workloads <= drain && plan.clients(at: start) <= drain)
        #expect(plan.clients(at: start + drain) == .zero)
        #expect(plan.clients(at: start + plan.workloads) >= drain / 3)
      }
    }
  }
}
