import Consensus
import Primitives
import Testing

/// The limit of CAs, and the forgetting of the dead.
struct LargeClusterTests {
  private func add(_ node: String, _ certificate: String = "") -> ControlCommand {
    .addTrustAnchor(node: name(node), certificate: Array("\(node) \(certificate)".utf8))
  }

  private func bench(nodes: Int) throws -> ControlBench {
    var bench = ControlBench()
    for number in 1...nodes { _ = try bench.apply(add("n\(number)")) }
    return bench
  }

  @Test func `the log takes more than 1,024 CAs only once it has said so`() throws {
    #expect(try bench(nodes: 512).state.roomForAuthorities == nil)
    var bench = try bench(nodes: 1_024)
    #expect(try bench.apply(add("more")) == .limit(.trustAnchors))
    let raise = try #require(bench.state.roomForAuthorities)
    _ = try bench.apply(.changeSettings(raise))
    #expect(try bench.apply(add("more")) == .applied(revision: .zero))
    #expect(bench.state.settings.authoritiesMax == 4_096 && bench.state.roomForAuthorities == nil)
    #expect(bench.state.snapshot().first == 8)
    #expect(try ControlState(restoring: bench.state.snapshot()) == bench.state)
  }

  @Test func `a node is replaced when none of its CAs is left`() throws {
    var bench = try bench(nodes: 4)
    _ = try bench.apply(add("n4", "renewed"))
    let before = bench.state.trust
    let first = try #require(before.anchors(of: name("n4")).first)
    for command in [
      .forgetNode(name("n1")), .forgetNode(name("n2")), add("n2", "another host"), add("n3", "renewed"), add("n0"),
      .removeTrustAnchor(fingerprint: first.fingerprint, epoch: .zero),
    ] as [ControlCommand] {
      #expect(try bench.apply(command) == .applied(revision: .zero))
    }
    #expect(bench.state.trust.nodesReplaced(since: before) == [name("n1"), name("n2")])
    #expect(bench.state.trust.nodes == Set(["n0", "n2", "n3", "n4"].map { name($0) }))
  }

  private struct Leader {
    var control: ControlState
    var watch = DeadNodeWatch()

    mutating func due(at seconds: Int, live: Int, lost: [NodeName: Instant] = [:], voters: [Int] = [1]) -> [String] {
      watch.due(
        after: .seconds(60), in: control, live: Set((1...live).map { name("n\($0)") }), lost: lost,
        consensus: Set(voters.map { name("n\($0)") }), at: .zero + .seconds(seconds)
      ).map(\.string)
    }
  }

  @Test func `a node is due after the whole period without a break`() throws {
    var leader = Leader(control: try bench(nodes: 5).state)
    #expect(leader.due(at: 100, live: 3).isEmpty)
    #expect(leader.due(at: 159, live: 3).isEmpty)
    // n4 was back between two looks.
    #expect(leader.due(at: 160, live: 3, lost: [name("n4"): .zero + .seconds(159)]) == ["n5"])
    #expect(leader.due(at: 219, live: 3) == ["n4", "n5"])
    #expect(leader.due(at: 220, live: 5).isEmpty)
    #expect(leader.due(at: 221, live: 3).isEmpty)
  }

  @Test func `time does not count on the small side of a partition`() throws {
    var leader = Leader(control: try bench(nodes: 6).state)
    #expect(leader.due(at: 0, live: 4).isEmpty)
    #expect(leader.due(at: 10, live: 3).isEmpty)
    #expect(leader.due(at: 1_000, live: 3).isEmpty)
    #expect(leader.due(at: 1_001, live: 4).isEmpty)
    #expect(leader.due(at: 1_061, live: 4) == ["n5", "n6"])
  }

  @Test func `voters, holders of roles and drained nodes stay`() throws {
    var bench = try bench(nodes: 9)
    _ = try bench.apply(grant(.discovery, "n7", 1))
    _ = try bench.apply(.setDesiredState(name("n8"), .draining))
    var leader = Leader(control: bench.state)
    #expect(leader.due(at: 0, live: 5, voters: [1, 2, 6]).isEmpty)
    #expect(leader.due(at: 60, live: 5, voters: [1, 2, 6]) == ["n9"])
    #expect(leader.due(at: 61, live: 5, voters: [1, 2, 3]) == ["n6", "n9"])
  }
}
