import Consensus
import Membership
import MeshActors
import Primitives
import SnapshotModel
import Testing

@testable import Cluster

@Suite struct ClusterGatewayTests {
  @Test(arguments: [false, true])
  func `a gateway is unreachable on a live node that this one cannot connect to`(isBehindNAT: Bool) throws {
    let (local, other, name) = (try NodeName("n1"), try NodeName("n2"), try DNSLabel("edge"))
    var remote = Registry(owner: other, incarnation: 1, seed: 1, at: .zero)
    remote.peersChanged([local], at: .zero)
    var node = NodeRegistryEntry(certificates: [[1]])
    node.authorities = AuthorityUse()
    node.unreachableFrom = isBehindNAT ? [local] : []
    let gateway = WorkloadRegistryEntry(
      name: name, namespace: name, service: name, serviceAccount: name, address: "10.0.0.2", ports: [], health: .healthy,
      isGateway: true)
    var effects: [Registry.Effect] = []
    try remote.publish(node: node, sign: { _ in [1] }, at: .zero, into: &effects)
    try remote.publish(workload: gateway, sign: { _ in [1] }, at: .zero, into: &effects)
    var registry = Registry(owner: local, incarnation: 1, seed: 1, at: .zero)
    for case .send(.entries(let entries, _), _) in effects {
      _ = registry.merge(entries, verify: { _, _, _ in true }, at: .zero)
    }

    let record = MemberRecord(name: other, address: NodeAddress(host: "10.0.0.2", port: 1), incarnation: 1)
    let raft = Raft(
      local: local, cluster: ClusterTag(1), recovered: RecoveredState(), configuration: ClusterConfiguration(voters: [local]),
      seed: 1, now: .zero)
    let view = ClusterView(
      members: [Member(record: record, state: .alive, since: .zero)], raft: raft.status, control: ControlState(), heldRoles: [],
      registry: registry, registryVersion: 0, localHealthScore: 0)
    #expect(view.gateways.map(\.health) == [isBehindNAT ? .unreachable : .healthy])
  }
}
