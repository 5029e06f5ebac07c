import Primitives
import Simulation
import Testing

@testable import Membership

@Suite struct OverloadTests {
  /// Twenty nodes, all of which have just been stalled again and again.
  private func strained(seed: UInt64) throws -> MembershipCluster {
    var cluster = try MembershipCluster(size: 20, seed: seed)
    _ = try #require(cluster.run(within: .seconds(10)) { $0.finallyAllAgreeOnLife })
    for _ in 0..<8 {
      for index in 0..<20 { cluster.network.pause(index, for: .milliseconds(400)) }
      cluster.run(for: .milliseconds(500))
    }
    return cluster
  }

  private func convictions(_ cluster: MembershipCluster) -> Int {
    cluster.nodes.flatMap(\.history).count { $0.change.new?.state == .dead }
  }

  @Test func `nodes that are short of CPU forgive a stall of 2.5 s`() throws {
    var cluster = try strained(seed: 1)
    cluster.network.pause(19, for: .milliseconds(2_500))
    cluster.run(for: .seconds(4))
    #expect(convictions(cluster) == 0)
  }

  @Test func `a node that is short of CPU does not follow a hasty conviction`() throws {
    let records = try (0..<20).map {
      MemberRecord(name: try NodeName("n\($0)"), address: NodeAddress(host: "10.0.0.\($0 + 1)", port: 1), incarnation: 1)
    }
    for isStrained in [true, false] {
      let now = Instant.zero + .seconds(100)
      var swim = SWIM(local: records[0], knowing: records, configuration: SWIMConfiguration(), seed: 1, at: now)
      if isStrained { swim.gracePeriod.refuted(.dead, members: 20, at: now) }
      var effects: [SWIM.Effect] = []
      let accused = records[1].name
      swim.accuse(accused, at: now, into: &effects)
      for other in records[2...5] { swim.table.update(accused) { _ = $0.suspicion?.confirm(by: other.name) } }
      swim.followConviction(of: accused, incarnation: 1, at: now, into: &effects)
      #expect(swim.member(accused)?.state == (isStrained ? .suspect : .dead))
    }
  }

  @Test func `a node that is short of CPU gossips less than half as often`() throws {
    let records = try (0..<100).map {
      MemberRecord(name: try NodeName("n\($0)"), address: NodeAddress(host: "10.0.0.\($0 + 1)", port: 1), incarnation: 1)
    }
    let sent = [true, false].map { isStrained in
      let start = Instant.zero + .seconds(100)
      var swim = SWIM(local: records[0], knowing: records, configuration: SWIMConfiguration(), seed: 1, at: start)
      for _ in 0..<(isStrained ? 6 : 0) { swim.gracePeriod.refuted(.dead, members: 100, at: start) }
      for record in records { swim.rumors.enqueue(.alive(record)) }
      swim.nextGossipAt = start
      var effects: [SWIM.Effect] = []
      while let now = swim.nextDeadline, now < start + .seconds(1) {
        swim.handle(.tick, at: now, into: &effects)
      }
      return effects.count { if case .sendDatagram(let message, _) = $0 { message.body == .gossip } else { false } }
    }
    #expect(sent[0] > 0 && sent[0] * 2 < sent[1], "\(sent)")
  }

  @Test func `the slowing has a bound, and a closed link is none of it`() throws {
    var times: [Duration] = []
    for resetsLinks in [true, false] {
      var cluster = try strained(seed: 2)
      cluster.run(for: .seconds(1))
      cluster.kill(19, resetsLinks: resetsLinks)
      times.append(try #require(cluster.run(within: .seconds(6)) { $0.eventuallyAllSee(19, .dead) }))
    }
    #expect(times[0] <= .milliseconds(1_500) && times[1] > times[0], "\(times)")
  }

  @Test func `the grace period wears off, and a cluster of five has none`() {
    var gracePeriod = OverloadGracePeriod()
    for _ in 0..<100 { gracePeriod.refuted(.dead, members: 1_000, at: .zero) }
    #expect(gracePeriod.time(members: 1_000, at: .zero) == .seconds(6))
    #expect(gracePeriod.time(members: 1_000, at: .zero + .seconds(30)) == .zero)
    #expect(gracePeriod.time(members: 5, at: .zero) == .zero)
  }

  @Test(arguments: [true, false]) func `only the nodes that keep a link verify a restart`(keepsLink: Bool) throws {
    var records = try (0..<20).map {
      MemberRecord(name: try NodeName("n\($0)"), address: NodeAddress(host: "10.0.0.\($0 + 1)", port: 1), incarnation: 1)
    }
    var swim = SWIM(local: records[0], knowing: records, configuration: SWIMConfiguration(), seed: 1, at: .zero)
    swim.linked = keepsLink ? [records[1].name] : []
    var effects: [SWIM.Effect] = []
    swim.applyAlive(records[1], origin: .firstHand, at: .zero, into: &effects)
    records[1].incarnation = 1_000_000
    swim.applyAlive(records[1], origin: .hearsay, at: .zero, into: &effects)
    #expect(effects.contains { if case .sendStream = $0 { true } else { false } } == keepsLink)
    #expect(swim.member(records[1].name)?.incarnation == (keepsLink ? 1 : 1_000_000))
  }

  @Test func `a node whose UDP fails accuses nobody before it has tried the link`() throws {
    let records = try (0..<20).map {
      MemberRecord(name: try NodeName("n\($0)"), address: NodeAddress(host: "10.0.0.\($0 + 1)", port: 1), incarnation: 1)
    }
    let start = Instant.zero + .seconds(100)
    var swim = SWIM(local: records[0], knowing: records, configuration: SWIMConfiguration(), seed: 1, at: start)
    (swim.linked, swim.lastDatagramAt) = ([], start)
    for _ in 0..<3 { swim.gracePeriod.refuted(.dead, members: 20, at: start) }
    var effects: [SWIM.Effect] = []
    while let due = swim.nextDeadline, due < start + .seconds(30), swim.table.suspects.count < 4 {
      swim.nextGossipAt = .distantFuture
      swim.handle(.tick, at: due, into: &effects)
    }
    let dialled = effects.compactMap { if case .sendStream(_, let node, _) = $0 { node } else { nil } }
    let accused = swim.members.filter { $0.state != .alive }.map(\.name)
    #expect(!accused.isEmpty && accused.allSatisfy(dialled.contains))
  }

  @Test func `timers that are a little late count in a large cluster only`() {
    for (members, expected) in [(20, Duration.zero), (200, .seconds(3))] {
      var gracePeriod = OverloadGracePeriod()
      for _ in 0..<10 { gracePeriod.timerFired(late: .milliseconds(10), members: members, at: .zero) }
      #expect(gracePeriod.time(members: members, at: .zero) == expected)
    }
  }

  @Test func `a newcomer to a large cluster has time to catch up`() throws {
    var cluster = try MembershipCluster(size: 60, seed: 1)
    _ = try #require(cluster.run(within: .seconds(5)) { $0.finallyAllAgreeOnLife })
    for isNew in [true, false] {
      cluster.network.pause(59, for: .seconds(3))
      cluster.run(for: .seconds(isNew ? 15 : 3))
      #expect((convictions(cluster) == 0) == isNew)
    }
  }

  @Test func `refutations count for more beside late timers, and for a minute at most`() {
    var gracePeriod = OverloadGracePeriod()
    for _ in 0..<1_000 { gracePeriod.timerFired(late: .milliseconds(50), members: 1_000, at: .zero) }
    #expect(gracePeriod.time(members: 1_000, at: .zero) == .seconds(6))
    gracePeriod.refuted(.suspect, members: 1_000, at: .zero)
    #expect(gracePeriod.time(members: 1_000, at: .zero) == .seconds(9))
    gracePeriod.timerFired(late: .seconds(3_600), members: 1_000, at: .zero)
    #expect(gracePeriod.time(members: 1_000, at: .zero) == .seconds(30))
    #expect(gracePeriod.time(members: 1_000, at: .zero + .seconds(60)) == .zero)
  }

  @Test(arguments: [true, false]) func `a suspicion opens no link, unless no datagram arrives`(hearsDatagrams: Bool) throws {
    let records = try (0..<20).map {
      MemberRecord(name: try NodeName("n\($0)"), address: NodeAddress(host: "10.0.0.\($0 + 1)", port: 1), incarnation: 1)
    }
    var now = Instant.zero + .seconds(100)
    var configuration = SWIMConfiguration()
    configuration.probeInterval = .seconds(1_000)
    var swim = SWIM(local: records[0], knowing: records, configuration: configuration, seed: 1, at: now)
    swim.linked = [records[1].name]
    var effects: [SWIM.Effect] = []
    let rumor = Rumor.suspect(records[2].name, incarnation: 1, accuser: records[1].name)
    let message = SWIMMessage(sender: records[1].name, registryDigest: 0, body: .gossip, rumors: [rumor])
    swim.handle(
      hearsDatagrams ? .datagram(message, from: records[1].address) : .stream(message, from: records[1].name), at: now,
      into: &effects)
    for _ in 0..<50 {
      now = now + .milliseconds(10)
      swim.handle(.tick, at: now, into: &effects)
    }
    let dials = effects.contains { if case .sendStream(_, let node, _) = $0 { node == records[2].name } else { false } }
    #expect(dials == !hearsDatagrams)
  }
}
