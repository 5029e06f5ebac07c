import Membership
import Primitives
import Simulation
import Testing

final class EntryForwardingTests {
  private var registry: Registry
  private var owners: [Registry]
  private var names: [NodeName] { owners.map(\.owner) }

  init() throws {
    owners = try (0..<40).map { number in
      var owner = Registry(owner: try NodeName("n\(number)"), incarnation: 1, seed: 1, at: .zero)
      var effects: [Registry.Effect] = []
      let entry = NodeRegistryEntry(certificates: [MembershipCluster.certificate(of: owner.owner)])
      try owner.publish(node: entry, sign: MembershipCluster.sign(as: owner.owner), at: .zero, into: &effects)
      return owner
    }
    registry = Registry(owner: try NodeName("z"), incarnation: 1, seed: 2, at: .zero)
    registry.peersChanged(names, at: .zero)
  }

  /// The owner's node entry, and that of its workload.
  private func entries(of index: Int, _ health: WorkloadHealth) throws -> [SignedEntry] {
    let (web, name) = (try DNSLabel("web"), names[index])
    let entry = WorkloadRegistryEntry(
      name: web, namespace: web, service: web, serviceAccount: web, address: "10.0.0.1", ports: [], health: health)
    var effects: [Registry.Effect] = []
    try owners[index].publish(workload: entry, sign: MembershipCluster.sign(as: name), at: .zero, into: &effects)
    return [.node(name), .workload(name, namespace: web, name: web)].compactMap(owners[index].signedEntry)
  }

  @discardableResult
  private func receive(_ message: RegistryMessage, from index: Int = 0) -> [Registry.Effect] {
    var effects: [Registry.Effect] = []
    registry.handle(message, from: names[index], verify: MembershipCluster.verify, at: .zero, into: &effects)
    return effects
  }

  private func forwarded(after time: Duration = .zero) -> [[SignedEntry]] {
    var effects: [Registry.Effect] = []
    registry.tick(at: .zero + time, into: &effects)
    return effects.compactMap { if case .send(.entries(let entries, _), _) = $0 { entries } else { nil } }
  }

  @Test func `entries that arrive together go on at once, in one message to each peer`() throws {
    for index in 0..<3 { receive(.entries(try entries(of: index, .healthy), continuations: []), from: index) }
    #expect(forwarded().map(\.count) == [6, 6, 6, 6])
    #expect(forwarded().isEmpty)
  }

  @Test(arguments: [true, false]) func `a starting workload waits for its next version, and not for long`(
    becomesHealthy: Bool
  ) throws {
    var latest = try entries(of: 0, .starting)
    for entry in latest { receive(.entries([entry], continuations: [])) }
    #expect(forwarded().isEmpty)
    if becomesHealthy {
      latest = try entries(of: 0, .healthy)
      receive(.entries(latest, continuations: []))
    }
    #expect(
      forwarded(after: becomesHealthy ? .zero : .milliseconds(100)).map(Set.init) == Array(repeating: Set(latest), count: 4))
  }

  @Test func `under overload arrivals wait, unless a workload goes`() throws {
    registry.gracePeriod = .seconds(8)
    for index in 0..<2 { receive(.entries(try entries(of: index, .healthy), continuations: [])) }
    #expect(forwarded().isEmpty)
    receive(.entries(try entries(of: 0, .leaving), continuations: []))
    #expect(forwarded().first?.count == 4)
    receive(.entries(try entries(of: 2, .healthy), continuations: []))
    #expect(forwarded().first?.count == 2)
  }

  @Test func `a node that catches up passes nothing on`() throws {
    receive(.entries(try (0..<40).flatMap { try entries(of: $0, .healthy) }, continuations: []))
    #expect(registry.workloads(live: []).count == 40 && forwarded(after: .seconds(1)).isEmpty)
  }

  @Test func `a node catches up from one peer, and from another when that is silent`() throws {
    let digest = RegistryMessage.digest(owners.flatMap(\.digest), wantsReply: true)
    func asks(_ effects: [Registry.Effect]) -> Bool {
      effects.contains { if case .send(.request, _) = $0 { true } else { false } }
    }
    #expect(forwarded().isEmpty)
    #expect([0, 0, 1].map { asks(receive(digest, from: $0)) } == [true, false, false])
    #expect(forwarded(after: .seconds(2)).isEmpty)
    #expect(asks(receive(digest, from: 1)))
  }
}
