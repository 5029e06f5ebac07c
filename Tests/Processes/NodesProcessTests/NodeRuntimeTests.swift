import Cluster
import Glibc
import Membership
import MeshActors
import NodeSetup
import Primitives
import TestSupport
import Testing
import Transport

@testable import Admin
@testable import AdminProtocol
@testable import Nodes

extension ProcessTests {
  @Suite struct Hosted {
    @Test func aNodeWhoseClockIsAheadIsNamedByTheOthersAndNamesThem() async throws {
      let cluster = try HostedCluster(nodes: 2)
      let first = try await cluster.start("n1")
      let second = try await cluster.start("n2", ahead: .seconds(60))
      for (node, words) in [(first, "the clock of n2 is "), (second, "the clock of n1 is ")] {
        let direction = node === first ? " s ahead of this node's" : " s behind this node's"
        try await eventually("\(node.node.name) to say that the clocks differ") {
          let notes = await ClusterStatus(node: node.services).status().notes
          return notes.contains { $0.hasPrefix(words) && $0.contains(direction) && $0.contains("one time server") }
        }
        try await eventually("the log of \(node.node.name) to say so") {
          cluster.log(node.node.name.string).split(separator: "\n").contains { $0.contains(words) && $0.contains(direction) }
        }
      }
      await cluster.stop()
    }

    /// Alone of three, so that no voter can sign a certificate: the registration waits for one.
    @Test func aWorkloadThatIsStoppedWhileItIsRegisteredIsGoneAtOnceAndMayComeBack() async throws {
      let cluster = try HostedCluster(nodes: 3)
      let node = try await cluster.start("n1")
      let label = try DNSLabel("details")
      let registration = WorkloadRegistration(
        name: label, namespace: try DNSLabel("default"), service: label, serviceAccount: label, labels: [],
        address: node.node.address,
        port: WorkloadRegistryEntry.Port(name: "http", servicePort: 9080, port: 9080, appProtocol: "http"),
        weight: 1, healthCheck: HealthCheck(), outboundPort: nil)
      func health() -> WorkloadHealth? {
        node.cluster.view.registry.workloads(live: []).first { $0.entry.name == label }?.entry.health
      }
      for _ in 0..<2 {
        let registering = Task { try await node.workloads.register(registration) { _ in } }
        try await eventually("the workload to be on its way") { health() == .starting }
        try await node.workloads.withdraw(registration.key)
        try await eventually("the workload to be gone") { health() == nil }
        await #expect(throws: MeshError.self) { try await registering.value }
      }
      await cluster.stop()
    }
  }
}
