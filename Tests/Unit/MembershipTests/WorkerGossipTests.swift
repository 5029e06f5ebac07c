import Membership
import Primitives
import Simulation
import Testing

/// `b0` and `b1` are control nodes, the others workers.
@Suite struct WorkerGossipTests {
  private static func bench() throws -> SWIMBench {
    var bench = try SWIMBench(others: 5)
    let workers = bench.others.dropFirst(2).map { ($0.name, NodeClasses.WorkerNode(host: $0.address.host, grants: ["shop"])) }
    bench.swim.classes = NodeClasses(
      controlNodes: Set(bench.others.prefix(2).map(\.name) + [bench.swim.local.name]), workerNodes: Dictionary(workers) { $1 })
    bench.now = bench.now + .milliseconds(310)
    return bench
  }

  private static func pings(_ node: MemberRecord, in effects: [SWIM.Effect]) -> Bool {
    effects.contains { if case .sendDatagram(let m, _) = $0, case .ping(_, node.name) = m.body { true } else { false } }
  }

  @Test func `no word of a worker changes another member`() throws {
    var bench = try Self.bench()
    let (victim, worker) = (bench.others[0], bench.others[4])
    var moved = victim
    moved.incarnation += 1
    moved.locality = "elsewhere"
    let phantom = try SWIMBench.record("phantom", 99)
    let before = bench.swim.members
    let lies: [Rumor] = [
      .suspect(victim.name, incarnation: 101, accuser: bench.others[1].name),
      .dead(victim.name, incarnation: 100, accuser: worker.name), .left(victim.name, incarnation: 101), .alive(moved),
      .alive(phantom),
    ]
    for lie in lies { bench.tell([lie], from: worker) }
    bench.stream(.gossip, from: worker, rumors: lies)
    for state in MemberState.allCases {
      bench.stream(.synchronisation([moved, phantom].map { .init(record: $0, state: state) }, wantsReply: false), from: worker)
    }
    #expect(bench.swim.members == before)
    #expect(!bench.ping(from: bench.others[1]).contains(where: lies.contains))
  }

  @Test func `a worker's accusation is checked at once, and a dead member is then convicted`() throws {
    var bench = try Self.bench()
    let (gone, worker) = (bench.others[2], bench.others[4])
    let effects = bench.tell([.dead(gone.name, incarnation: 100, accuser: worker.name)], from: worker)
    #expect(Self.pings(gone, in: effects))
    bench.wait(.seconds(120))
    #expect(bench.state(gone) == .dead)
  }

  @Test func `a worker's news of a return asks the member at its known address`() throws {
    var bench = try Self.bench()
    var back = bench.others[2]
    bench.feed(.peerLeaving(back.name, incarnation: 100))
    back.incarnation = 200
    back.address = NodeAddress(host: "10.9.9.9", port: 1)
    let effects = bench.tell([.alive(back)], from: bench.others[4])
    let asked = effects.compactMap { if case .sendStream(_, back.name, let address) = $0 { address } else { nil } }
    #expect(asked == [bench.others[2].address])
    #expect(bench.state(back) == .left)
  }

  @Test func `a worker raises this node's incarnation by one, and not in a flood`() throws {
    var bench = try Self.bench()
    let (local, worker) = (bench.swim.local, bench.others[4])
    bench.feed(.tick)
    let (incarnation, score) = (bench.swim.local.incarnation, bench.swim.localHealthScore)
    var forged = local
    forged.incarnation = 1 << 50
    for _ in 0..<50 {
      bench.tell([.alive(forged), .dead(local.name, incarnation: 1 << 50, accuser: worker.name)], from: worker)
    }
    #expect(bench.swim.local.incarnation == incarnation + 1)
    #expect(bench.swim.localHealthScore == score)
  }

  @Test func `a worker cannot take a live member's address`() throws {
    var bench = try Self.bench()
    var worker = bench.others[4]
    worker.incarnation += 1
    worker.address = bench.others[0].address
    bench.stream(.introduction(worker, wantsReply: false), from: worker)
    #expect(bench.swim.member(worker.name)?.record == bench.others[4])
  }

  @Test func `only control nodes vouch for a silent member`() throws {
    var bench = try Self.bench()
    let helpers = bench.wait(.seconds(2)).compactMap { effect -> NodeAddress? in
      if case .sendDatagram(let message, let address) = effect, case .pingRequest = message.body { address } else { nil }
    }
    #expect(!helpers.isEmpty && Set(helpers).isSubset(of: bench.others.prefix(2).map(\.address)))
  }

  @Test func `entries outside a worker's grant are hidden until it is granted, and claim no other address`() throws {
    let worker = try NodeName("w")
    var own = Registry(owner: worker, incarnation: 1, seed: 1, at: .zero)
    var effects: [Registry.Effect] = []
    let sign = MembershipCluster.sign(as: worker)
    try own.publish(
      node: NodeRegistryEntry(certificates: [MembershipCluster.certificate(of: worker)]), sign: sign, at: .zero, into: &effects)
    for (namespace, account) in [("shop", "cart"), ("shop", "till"), ("bank", "cart")] {
      let name = try DNSLabel(account)
      let entry = WorkloadRegistryEntry(
        name: name, namespace: try DNSLabel(namespace), service: name, serviceAccount: name, address: "10.0.0.1", ports: [],
        health: .healthy)
      try own.publish(workload: entry, sign: sign, at: .zero, into: &effects)
    }
    var other = Registry(owner: try NodeName("n"), incarnation: 1, seed: 2, at: .zero)
    guard case .entries(let entries, _) = own.difference([.init(owner: worker, after: .zero)]) else {
      throw ByteError.malformed
    }
    _ = other.merge(entries, verify: MembershipCluster.verify, at: .zero)
    func shown(_ grants: Set<String>?) -> [String] {
      let mark = other.changeMark
      let workers = grants.map { [worker: NodeClasses.WorkerNode(host: "10.0.0.7", grants: $0)] } ?? [:]
      _ = other.classify(NodeClasses(controlNodes: [other.owner], workerNodes: workers))
      let changed = (other.keysChanged(since: mark) ?? []).sorted().compactMap { other.workload($0, live: []) }
      #expect(changed == other.workloads(live: []))
      return changed.map { "\($0.entry.namespace)/\($0.entry.name) \($0.entry.address)" }
    }
    #expect(shown(["shop/cart"]) == ["shop/cart 10.0.0.7"])
    #expect(shown(["shop"]) == ["shop/cart 10.0.0.7", "shop/till 10.0.0.7"])
    #expect(shown(nil).isEmpty)
    #expect(other.digestHash == own.digestHash)
  }
}
