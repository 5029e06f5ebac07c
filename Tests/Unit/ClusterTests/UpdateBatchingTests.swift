import Membership
import Primitives
import Testing

@testable import Cluster

@Suite struct UpdateBatchingTests {
  private func entry(of owner: String = "n2", _ health: WorkloadHealth?) throws -> RegistryEntry {
    let name = try DNSLabel("web")
    let key = RegistryKey.workload(try NodeName(owner), namespace: name, name: name)
    guard let health else { return RegistryEntry(key: key, version: .zero, content: .tombstone(deletedAtMilliseconds: 1)) }
    let workload = WorkloadRegistryEntry(
      name: name, namespace: name, service: name, serviceAccount: name, address: "127.0.0.1", ports: [], health: health)
    return RegistryEntry(key: key, version: .zero, content: .workload(workload))
  }

  private func member(_ state: MemberState, host: String = "127.0.0.2") throws -> Member {
    let record = MemberRecord(name: try NodeName("n2"), address: NodeAddress(host: host, port: 15010), incarnation: 1)
    return Member(record: record, state: state, since: .zero)
  }

  @Test func `only workloads that come to other nodes wait`() throws {
    let local = try NodeName("n1")
    #expect(UpdateBatching.mayWait(entryFrom: nil, to: try entry(.healthy), at: local))
    #expect(UpdateBatching.mayWait(entryFrom: try entry(.starting), to: try entry(.healthy), at: local))
    #expect(!UpdateBatching.mayWait(entryFrom: nil, to: try entry(of: "n1", .healthy), at: local))
    for next in [try entry(.leaving), try entry(.unhealthy), try entry(.starting), try entry(nil), nil] {
      #expect(!UpdateBatching.mayWait(entryFrom: try entry(.healthy), to: next, at: local))
    }
  }

  @Test func `a suspicion waits, and no death, return or move`() throws {
    #expect(UpdateBatching.mayWait(memberFrom: nil, to: try member(.alive)))
    #expect(UpdateBatching.mayWait(memberFrom: try member(.alive), to: try member(.suspect)))
    #expect(UpdateBatching.mayWait(memberFrom: try member(.suspect), to: try member(.alive)))
    for next in [try member(.dead), try member(.left), try member(.alive, host: "127.0.0.3"), nil] {
      #expect(!UpdateBatching.mayWait(memberFrom: try member(.alive), to: next))
    }
    #expect(!UpdateBatching.mayWait(memberFrom: try member(.dead), to: try member(.alive)))
  }

  @Test func `nothing waits on a calm node, and nothing for long`() {
    #expect(UpdateBatching.delay(gracePeriod: .zero) == .zero)
    #expect(UpdateBatching.delay(gracePeriod: .seconds(60)) == ClusterLimits.batchDelayMax)
  }
}
