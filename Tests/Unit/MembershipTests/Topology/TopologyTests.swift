import Primitives
import Testing

@testable import Membership

@Suite struct TopologyTests {
  private func names(_ count: Int) throws -> [NodeName] { try (0..<count).map { try NodeName("n\($0)") }.sorted() }

  private func neighbours(_ all: [NodeName]) -> [NodeName: [NodeName]] {
    all.reduce(into: [:]) { found, node in
      found[node] = Neighbourhood(of: node, live: all.filter { $0 != node }, known: [], voters: [])?.neighbours
    }
  }

  @Test func `up to 17 nodes keep all links`() throws {
    #expect(neighbours(try names(17)).isEmpty)
    #expect(neighbours(try names(18)).count == 18)
  }

  @Test(arguments: [18, 120]) func `neighbours choose each other, and reach everybody in a few steps`(size: Int) throws {
    let all = try names(size)
    let near = neighbours(all)
    for (node, others) in near { #expect(others.count <= 8 && others.allSatisfy { near[$0]?.contains(node) == true }) }
    var reached: Set = [all[0]]
    for _ in 0..<4 { reached.formUnion(reached.flatMap { near[$0] ?? [] }) }
    #expect(reached.count == size)
  }

  @Test func `a node that joins changes the neighbours of at most eight`() throws {
    let all = try names(60)
    let (before, after) = (neighbours(Array(all.dropLast())), neighbours(all))
    #expect(before.count { $0.value != after[$0.key] } <= 8)
  }

  @Test(arguments: [0, 3, 7, 99]) func `with seven voters a node keeps at most 16 links, and some while none lives`(live: Int)
    throws
  {
    let all = try names(100)
    let voters = Array(all.suffix(7))
    let near = try #require(
      Neighbourhood(of: all[0], live: Array(all[1...].prefix(live)), known: Set(all[1...]), voters: voters))
    #expect((8...16).contains(near.linked.count) && Set(near.linked).isSuperset(of: voters + near.neighbours))
  }

  @Test(arguments: [18, 65, 1_000]) func `the tree has every node once, and only those relay that may`(size: Int) throws {
    let all = try names(size)
    let tree = RelayTree(asking: all, from: all[5], relays: [all[1], all[2]])
    #expect((tree.direct + tree.groups.flatMap(\.nodes)).sorted() == all)
    #expect(tree.groups.count <= 32 && tree.groups.allSatisfy { $0.nodes.count <= 32 && all[1...2].contains($0.relay) })
    #expect(RelayTree(asking: all, from: all[5], relays: []).direct == all)
  }

  @Test func `a report counts until its node writes a later entry`() throws {
    let node = try NodeName("n1")
    var registry = Registry(owner: node, incarnation: 1, seed: 1, at: .zero)
    var effects: [Registry.Effect] = []
    try registry.publish(
      node: NodeRegistryEntry(certificates: [[1]], revisionServed: 3), sign: { _ in [1] }, at: .zero, into: &effects)
    var report = try #require(registry.progress(of: node, reported: nil))
    report.revisionServed = 9
    #expect(registry.progress(of: node, reported: report)?.revisionServed == 9)
    try registry.raiseIncarnation(to: 2, sign: { _ in [1] }, at: .zero, into: &effects)
    #expect(registry.progress(of: node, reported: report)?.revisionServed == 3)
    for message in [ProgressMessage.report(report), .ask(number: 7), .table([node: report], number: 7)] {
      #expect(try ProgressMessage(decoding: message.encoded()) == message)
    }
  }

  @Test func `a registry is out of step when it stays different while this one rests`() throws {
    let (slow, other) = (try NodeName("slow"), try NodeName("other"))
    var watch = DigestWatch()
    watch.changed(to: 1, at: .zero)
    for second in [1, 3, 10, 19] {
      watch.heard(2, from: slow, at: .zero + .seconds(second))
      watch.heard(second == 10 ? 1 : 2, from: other, at: .zero + .seconds(second))
    }
    #expect(watch.nodes(differingForOver: .seconds(15)) == [slow])
    #expect(watch.nodes(differingForOver: .seconds(17)).isEmpty)
  }
}
