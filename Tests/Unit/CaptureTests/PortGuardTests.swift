import CLinux
import Primitives
import Testing

@testable import Capture
@testable import Networking

@Suite struct PortGuardTests {
  private let host = IPAddress.v4(0xC000_0201)

  private func uncaptured(_ ports: [UInt16], user: UInt32 = 1000, restricted: PortSet = .all) -> PortGuard? {
    PortGuard(ports, at: host, users: [user], Restriction(ports: restricted), capture: nil)
  }

  @Test func `a port without a policy gets no rule`() {
    #expect(uncaptured([80], restricted: PortSet([81])) == nil)
    #expect(uncaptured([80, 81], restricted: PortSet([81]))?.declared == [81])
  }

  @Test func `only packets for a restricted port leave the hooked chains`() throws {
    let rules = HostRules([], guards: [try #require(uncaptured([81]))])
    let text = rules.baseTable.definition + rules.ownedTables(named: "t").replacement(reinjects: true)
    let entries = text.split(separator: "\n").filter { $0.contains(" goto ") }
    #expect(!entries.isEmpty && entries.allSatisfy { $0.contains("tcp dport { 81 }") }, "\(entries)")
    #expect(!text.contains("chain outbound "))
  }

  @Test func `workloads that differ only in their ports share their rules`() {
    let guards = [uncaptured([81]), uncaptured([82], user: 1001), uncaptured([80])].compactMap(\.self)
    #expect(HostRules([], guards: guards).guards.map(\.declared) == [[80, 81], [82]])
  }

  @Test func `failing closed leaves loopback open, and REGISTRY_ONLY only closes calls`() throws {
    func captured(failsClosed: Bool, _ restriction: Restriction) throws -> PortGuard {
      let settings = HostCaptureSettings(selector: .user(7), inboundPorts: [80], exclusions: .none, failsClosed: failsClosed)
      return try #require(PortGuard([80], at: host, users: [7], restriction, capture: settings))
    }
    let closed = try captured(failsClosed: true, Restriction())
    #expect(closed.local.isEmpty && !closed.closed.isEmpty && closed.closesOutbound)
    let confined = try captured(failsClosed: false, Restriction(isRegistryOnly: true))
    #expect(confined.closed.isEmpty && confined.closesOutbound)
  }

  @Test func `a listener at a further address counts only if it is of the same program`() throws {
    func listener(_ address: IPAddress, user: UInt32, group: UInt64) -> ListenerTable.Entry {
      ListenerTable.Entry(address: address, port: 80, controlGroup: group, user: user, isV6Only: false, isBoundToDevice: false)
    }
    let listeners = [
      listener(host, user: 1000, group: 1), listener(.loopback, user: 1000, group: 1), listener(.v4(2), user: 1000, group: 2),
      listener(.v4(3), user: 1001, group: 1), listener(.v4(4), user: 1000, group: 1),
    ]
    #expect(uncaptured([80])?.furtherAddresses(among: listeners, besides: [.ip(.v4(4), port: 80)]) == [.loopback])
  }

  @Test(.enabled(if: HostRulesTests.hasKernelSupport, "no network namespace with nftables can be made here"))
  func `the kernel takes the rules of a workload that is not captured, and of one that has stopped`() throws {
    var stopped = try #require(uncaptured([81], user: 2_000_200_000))
    stopped.isServed = false
    let served = try #require(uncaptured([80])).covering([.v6(high: 0, low: 1)])
    let rules = HostRules([], guards: [served, stopped], nodeUser: 999)
    #expect(cl_nft_try(rules.baseTable.replacement + rules.ownedTables(named: "t").replacement(reinjects: true)) == 0)
  }
}
