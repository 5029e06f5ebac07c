import Consensus
import Membership
import MeshActors
import Primitives
import Testing

@testable import Cluster

@Suite struct OlderNodeTests {
  private static let present: UInt16 = MeshRecords.commandVersion

  private static func isOlder(version: UInt16?, _ state: MemberState) throws -> Bool {
    try view(version: version, state).liveOlderNodes.contains(NodeName("n2"))
  }

  /// - Parameter version: in the other node's row of incarnation 1; nil before that has come.
  private static func view(version: UInt16?, _ state: MemberState, incarnation: UInt64 = 1) throws -> ClusterView {
    let (local, other) = (try NodeName("n1"), try NodeName("n2"))
    var registry = Registry(owner: local, incarnation: 1, seed: 1, at: .zero)
    if let version {
      var remote = Registry(owner: other, incarnation: 1, seed: 1, at: .zero)
      remote.peersChanged([local], at: .zero)
      var row = NodeRow(certificates: [[1]])
      row.commandVersion = version
      var effects: [Registry.Effect] = []
      try remote.publish(node: row, sign: { _ in [1] }, at: .zero, into: &effects)
      for case .send(.rows(let rows, _), _) in effects { _ = registry.merge(rows, verify: { _, _, _ in true }, at: .zero) }
    }
    let record = MemberRecord(name: other, address: NodeAddress(host: "192.0.2.2", port: 1), incarnation: incarnation)
    let raft = Raft(
      local: local, cluster: ClusterTag(1), recovered: RecoveredState(), configuration: ClusterConfiguration(voters: [local]),
      seed: 1, now: .zero)
    return ClusterView(
      members: [Member(record: record, state: state, since: .zero)], raft: raft.status, control: ControlState(), heldRoles: [],
      registry: registry, registryVersion: 0, localHealthScore: 0)
  }

  @Test func `a decision waits only for the version of a live node that has not told it`() throws {
    func waits(_ version: UInt16?, _ state: MemberState, incarnation: UInt64 = 1) throws -> Bool {
      try Self.view(version: version, state, incarnation: incarnation).awaitsEntries(forCommandVersion: Self.present)
    }
    #expect(try waits(nil, .alive))
    #expect(try waits(Self.present - 1, .alive, incarnation: 2), "it may have been upgraded")
    #expect(try !waits(Self.present - 1, .alive))
    #expect(try !waits(Self.present, .alive, incarnation: 2))
    #expect(try !waits(nil, .dead))
    #expect(try Self.view(version: nil, .alive).nodesToUpgradeOrStart(forCommandVersion: Self.present).isEmpty)
  }

  @Test func `releases and trials wait for a live node that is older, or has not told its version`() throws {
    #expect(try Self.isOlder(version: Self.present - 1, .alive))
    #expect(try Self.isOlder(version: nil, .alive))
    #expect(try !Self.isOlder(version: Self.present, .alive))
    #expect(try !Self.isOlder(version: Self.present - 1, .dead))
  }
}
