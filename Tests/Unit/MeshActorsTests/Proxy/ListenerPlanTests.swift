import MeshCompiler
import MeshObjects
import Primitives
import Proxy
import SnapshotModel
import Testing

@testable import MeshActors

/// Which ports a node opens, and who is refused where two want the same.
@Suite struct ListenerPlanTests {
  /// What n1 at 192.0.2.11 opens, with its gateway, a workload that calls through port 15100, and servers of a Gateway.
  private func plan(servers: [String], forwards: [PortForward] = []) throws -> ListenerPlan {
    let node = try NodeName("n1")
    func workload(_ name: String, in namespace: String, isGateway: Bool) -> WorkloadRecord {
      WorkloadRecord(
        node: node, name: name, namespace: namespace, service: isGateway ? nil : name, serviceAccount: name,
        labels: ["istio": name], address: "127.0.0.1", meshAddress: "192.0.2.11", meshPort: 15_008, ports: [],
        locality: Locality(parsing: ""), health: .healthy, isGateway: isGateway, outboundPort: isGateway ? nil : 15_100)
    }
    let text = """
      apiVersion: networking.istio.io/v1
      kind: Gateway
      metadata: { name: entrance }
      spec:
        selector: { istio: ingressgateway }
        servers:
        \(servers.map { "- { port: { number: \($0), protocol: HTTP }, hosts: ['*'] }" }.joined(separator: "\n  "))

      """
    let objects = ChangeSet([ConfigSource(name: "test", bytes: Array(text.utf8))]).objects
    #expect(objects.count == 1)
    let (snapshot, _) = MeshSnapshot.compile(
      revision: 1, registryVersion: 1, objects: objects.map { StoredObject($0, created: 1) },
      workloads: [
        workload("ingressgateway", in: "istio-system", isGateway: true), workload("caller", in: "shop", isGateway: false),
      ],
      settings: MeshSettings(
        cluster: "test", trustDomain: "cluster.local", localNode: node, localAddress: "192.0.2.11",
        localLocality: Locality(parsing: "")))
    let caller = WorkloadKey(namespace: try DNSLabel("shop"), name: try DNSLabel("caller"))
    return ListenerPlan(snapshot, host: "192.0.2.11", meshPort: 15_008, forwards: [caller: forwards])
  }

  private func places(_ plan: ListenerPlan) -> [String] { plan.listeners.map { "\($0.address)" } }

  @Test func `an outbound port is open at a loopback address and at the node's own`() throws {
    let plan = try plan(servers: ["8080, name: http"], forwards: [PortForward(port: 3306, host: "mysqldb", target: 3306)])
    #expect(
      places(plan) == ["192.0.2.11:15008", "127.0.0.1:15100", "192.0.2.11:15100", "192.0.2.11:3306", "192.0.2.11:8080"])
    #expect(plan.refused.isEmpty)
  }

  @Test func `a Gateway gets neither a workload's outbound port nor a forwarded one`() throws {
    let plan = try plan(
      servers: ["15100, name: a", "3306, name: b", "8080, name: c"],
      forwards: [PortForward(port: 3306, host: "mysqldb", target: 3306)])
    #expect(places(plan).count == 5 && places(plan).last == "192.0.2.11:8080")
    let reasons = plan.refused.map { "\($0.error.map { "\($0)" } ?? "")" }
    #expect(reasons.count == 2)
    #expect(reasons.contains { $0.contains("192.0.2.11:15100, the outbound port of shop/caller@n1") }, "\(reasons)")
    #expect(reasons.contains { $0.contains("192.0.2.11:3306, a forwarded port of shop/caller@n1") }, "\(reasons)")
  }
}
