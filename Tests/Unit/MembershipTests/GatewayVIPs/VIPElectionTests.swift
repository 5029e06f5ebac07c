import Primitives
import TestSupport
import Testing

@testable import Membership

/// Hosts on one link, in steps of 10 ms. Gossip is a picture of each peer that lags, and turns to suspicion and death after a silence.
private struct Link {
  struct Host {
    let name: NodeName
    let hardware: [UInt8]
    var election: VIPElection
    var fitness = VIPElection.Fitness.ready
    var expiry = Instant.zero
    var runs = true
    var isPlugged = true
    var hasPeers = true
    var known: [Int: (vipClaim: VIPClaim, at: Instant)] = [:]
    var lastSituation: VIPElection.Situation?
  }

  static let address: [UInt8] = [192, 0, 2, 100]
  var hosts: [Host] = []
  var now = Instant.zero + .seconds(100)
  var generator: SeededGenerator
  var hasStranger = false
  var deadAfter = Duration.milliseconds(1200)
  var acquisitions: [UInt64] = []
  /// Where the neighbours send the address's traffic.
  var announcer: Int?
  /// The longest times with two holders and with none on the link.
  var (doubled, silent) = (Duration.zero, Duration.zero)
  private var (doubledFor, silentFor) = (Duration.zero, Duration.zero)
  let asksLink: Bool

  init(_ count: Int, seed: UInt64, asksLink: Bool = true) throws {
    generator = SeededGenerator(seed: seed)
    self.asksLink = asksLink
    for index in 0..<count {
      let name = try NodeName("n\(generator.below(1000))-\(index)")
      let hardware: [UInt8] = [2, 0, 0, 0, UInt8(generator.below(256)), UInt8(index)]
      hosts.append(Host(name: name, hardware: hardware, election: election(name)))
    }
  }

  func election(_ name: NodeName) -> VIPElection {
    VIPElection(address: Self.address, local: name, asksLink: asksLink, at: now)
  }

  var holders: [Int] { hosts.indices.filter { hosts[$0].isPlugged && hosts[$0].expiry > now } }

  mutating func run(_ time: Duration) {
    (doubled, silent, doubledFor, silentFor) = (.zero, .zero, .zero, .zero)
    let end = now + time
    while now < end {
      now = now + .milliseconds(10)
      for index in hosts.indices where hosts[index].runs { step(index) }
      doubledFor = holders.count > 1 ? doubledFor + .milliseconds(10) : .zero
      silentFor = holders.isEmpty ? silentFor + .milliseconds(10) : .zero
      (doubled, silent) = (max(doubled, doubledFor), max(silent, silentFor))
    }
  }

  private mutating func step(_ index: Int) {
    func talks(_ host: Host) -> Bool { host.runs && host.isPlugged && host.hasPeers }
    for other in hosts.indices where other != index && talks(hosts[index]) && talks(hosts[other]) && generator.chance(0.5) {
      hosts[index].known[other] = (hosts[other].election.vipClaim, now)
    }
    let peers = hosts[index].known.sorted { $0.key < $1.key }.map { other, seen in
      let state: MemberState = now - seen.at > deadAfter ? .dead : now - seen.at > .milliseconds(350) ? .suspect : .alive
      return VIPElection.Peer(name: hosts[other].name, state: state, vipClaim: seen.vipClaim)
    }
    var situation = VIPElection.Situation(fitness: hosts[index].fitness, peers: peers, hardware: hosts[index].hardware)
    situation.isInherited = hosts[index].expiry > now
    guard situation != hosts[index].lastSituation || now >= hosts[index].election.nextDeadline else { return }
    hosts[index].lastSituation = situation
    var effects: [VIPElection.Effect] = []
    hosts[index].election.update(situation, at: now, into: &effects)
    perform(effects, on: index)
  }

  mutating func perform(_ effects: [VIPElection.Effect], on index: Int) {
    for effect in effects {
      switch effect {
      case .add(let life): hosts[index].expiry = now + life + generator.duration(in: .zero ... .milliseconds(500))
      case .remove: hosts[index].expiry = .zero
      case .acquired(let claim, _): acquisitions.append(claim)
      case .released: break
      case .send(let kind):
        guard hosts[index].isPlugged else { continue }
        if kind == .claim { announcer = index }
        if kind == .probe, hasStranger { deliver(.claim, from: [2, 9, 9, 9, 9, 9], to: index) }
        for other in hosts.indices where other != index && hosts[other].isPlugged {
          if kind == .probe, hosts[other].expiry > now { deliver(.claim, from: hosts[other].hardware, to: index) }
          deliver(kind, from: hosts[index].hardware, to: other)
        }
      }
    }
  }

  private mutating func deliver(_ kind: NeighbourPacket.Kind, from hardware: [UInt8], to index: Int) {
    guard hosts[index].runs else { return }
    var effects: [VIPElection.Effect] = []
    hosts[index].election.heard(kind, from: hardware, at: now, into: &effects)
    perform(effects, on: index)
  }
}

@Suite struct VIPElectionTests {
  @Test(arguments: sampled(1...UInt64(20))) func `a stranded holder gives way to a node that can serve, and to no other`(
    seed: UInt64
  )
    throws
  {
    var link = try Link(2 + Int(seed % 3), seed: seed)
    link.run(.seconds(2))
    let holder = try #require(link.holders.first)
    for index in link.hosts.indices { link.hosts[index].hasPeers = false }
    // A node is stranded once it suspects its peers.
    link.run(.milliseconds(400))
    for index in link.hosts.indices { link.hosts[index].fitness = .stranded("it is cut off") }
    link.run(.seconds(30))
    #expect(link.holders == [holder] && link.acquisitions.count == 1)
    for index in link.hosts.indices where index != holder {
      (link.hosts[index].hasPeers, link.hosts[index].fitness) = (true, .ready)
    }
    link.run(.seconds(2))
    let heirs = link.holders
    #expect(heirs.count == 1 && heirs != [holder] && link.doubled == .zero)
    link.run(.seconds(30))
    #expect(link.holders == heirs && link.doubled == .zero && link.silent == .zero)
  }

  private enum Fault: CaseIterable { case unplugged, killed, frozen, withoutPeers, draining, reloading }

  @Test(arguments: sampled(1...UInt64(30))) func `after any fault the address has one holder, soon and never two`(seed: UInt64)
    throws
  {
    var link = try Link(2 + Int(seed % 3), seed: seed)
    link.run(.seconds(2))
    #expect(link.doubled == .zero)
    for _ in 0..<8 {
      try #require(link.holders.count == 1)
      let holder = link.holders[0]
      let fault = Fault.allCases[link.generator.index(below: Fault.allCases.count)]
      var bound = Duration.zero
      switch fault {
      case .unplugged: (link.hosts[holder].isPlugged, bound) = (false, .milliseconds(1500))
      case .killed, .frozen: (link.hosts[holder].runs, bound) = (false, .milliseconds(250))
      case .withoutPeers: link.hosts[holder].hasPeers = false
      case .draining: (link.hosts[holder].fitness, bound) = (.reserve("it drains"), .milliseconds(140))
      case .reloading:
        var effects: [VIPElection.Effect] = []
        link.hosts[holder].election.beginReload(at: link.now, into: &effects)
        link.perform(effects, on: holder)
        link.hosts[holder].runs = false
      }
      link.run(link.generator.duration(in: .seconds(3.5) ... .seconds(6)))
      #expect(link.doubled == .zero && link.silent <= bound, "\(fault)")
      let heirs = link.holders
      #expect((heirs == [holder]) == (bound == .zero), "\(fault)")
      if fault == .killed || fault == .reloading { link.hosts[holder].election = link.election(link.hosts[holder].name) }
      (link.hosts[holder].runs, link.hosts[holder].isPlugged, link.hosts[holder].fitness) = (true, true, .ready)
      // The link heals before gossip does.
      link.hosts[holder].hasPeers = fault != .unplugged
      link.run(.seconds(1))
      #expect(link.holders == heirs && link.silent == .zero, "after \(fault)")
      #expect(link.doubled <= (fault == .unplugged ? .milliseconds(510) : .zero), "after \(fault)")
      link.hosts[holder].hasPeers = true
      link.run(.milliseconds(500))
    }
  }

  @Test(arguments: UInt64(1)...10, [Fault.unplugged, .frozen, .withoutPeers])
  private func `a late verdict of gossip does not delay the move`(seed: UInt64, fault: Fault) throws {
    var link = try Link(3, seed: seed)
    link.deadAfter = .seconds(5)
    link.run(.seconds(2))
    let holder = try #require(link.holders.first)
    link.hosts[holder].isPlugged = fault != .unplugged
    link.hosts[holder].runs = fault != .frozen
    link.hosts[holder].hasPeers = fault != .withoutPeers
    link.run(.seconds(7))
    // A frozen holder's kernel answers until the address ends.
    #expect(link.doubled == .zero && link.silent <= .milliseconds(fault == .unplugged ? 1300 : 250))
    #expect(link.holders.count == 1 && (link.holders == [holder]) == (fault == .withoutPeers))
  }

  @Test(arguments: sampled(1...UInt64(10))) func `a link that is away for less than gossip forgives moves nothing`(seed: UInt64)
    throws
  {
    var link = try Link(3, seed: seed)
    link.run(.seconds(2))
    let holder = try #require(link.holders.first)
    link.hosts[holder].isPlugged = false
    link.run(.milliseconds(900))
    link.hosts[holder].isPlugged = true
    link.run(.seconds(3))
    #expect(link.holders == [holder] && link.acquisitions == [1])
  }

  @Test(arguments: sampled(1...UInt64(10))) func `candidates that never hear each other's gossip choose one holder`(
    seed: UInt64
  ) throws {
    var link = try Link(4, seed: seed)
    for index in link.hosts.indices { link.hosts[index].hasPeers = false }
    link.run(.seconds(3))
    #expect(link.holders.count == 1 && link.doubled == .zero)
  }

  @Test func `the address of a stranger is reported, and taken only when it is free`() throws {
    var link = try Link(3, seed: 1)
    link.hasStranger = true
    link.run(.seconds(6))
    #expect(link.acquisitions.isEmpty)
    #expect(link.hosts.count { $0.election.vipClaim.problem.contains("a stranger answers for it (02:09:09:09:09:09)") } == 1)
    link.hasStranger = false
    link.run(.seconds(1))
    #expect(link.acquisitions == [1] && link.hosts.allSatisfy { $0.election.vipClaim.problem.isEmpty })
  }

  @Test func `a holder that returns after its successor has died draws the traffic back`() throws {
    var link = try Link(3, seed: 1)
    link.run(.seconds(7))
    let holder = try #require(link.holders.first)
    link.hosts[holder].isPlugged = false
    link.run(.seconds(3))
    let successor = try #require(link.holders.first)
    (link.hosts[successor].isPlugged, link.hosts[holder].isPlugged) = (false, true)
    link.run(.seconds(2))
    #expect(link.holders == [holder] && link.announcer == holder)
  }

  @Test func `a draining node keeps or takes the address while no other is ready`() throws {
    var link = try Link(2, seed: 1)
    link.run(.seconds(1))
    let holder = try #require(link.holders.first)
    for index in link.hosts.indices { link.hosts[index].fitness = .unable("") }
    link.hosts[holder].fitness = .reserve("it drains")
    link.run(.seconds(3))
    #expect(link.holders == [holder])
    (link.hosts[holder].fitness, link.hosts[1 - holder].fitness) = (.unable("eth0 is down"), .reserve("it drains"))
    link.run(.seconds(1))
    #expect(link.holders == [1 - holder])
  }

  @Test func `with a hook, each claim is acquired once, and the winner of a partition acquires again`() throws {
    var link = try Link(3, seed: 1, asksLink: false)
    link.run(.seconds(2))
    let holder = try #require(link.holders.first)
    link.hosts[holder].hasPeers = false
    link.run(.seconds(3))
    #expect(link.acquisitions == [1, 2])
    // The winner sees the loser's claim before the loser has given it up.
    let winner = try #require(link.holders.first { $0 != holder })
    link.hosts[winner].known[holder]?.at = link.now
    link.run(.milliseconds(100))
    link.hosts[holder].hasPeers = true
    link.run(.seconds(2))
    #expect(link.acquisitions == [1, 2, 3] && link.holders == [winner])
  }

  @Test(arguments: ["192.0.2.100", "2001:db8::100"]) func `packets are read as they were written`(text: String) throws {
    let address = try #require(AddressForm.parse(text))
    func read(_ bytes: [UInt8]) -> NeighbourPacket? {
      address.count == 4 ? NeighbourPacket(arp: bytes) : NeighbourPacket(ipv6: bytes)
    }
    for packet in [NeighbourPacket(.probe, of: address), NeighbourPacket(.claim, of: address)] {
      var bytes = packet.bytes(from: [2, 0, 0, 0, 0, 1])
      #expect(read(bytes + [0, 0, 0]) == packet)
      #expect(read(bytes.dropLast()) == nil)
      // The operation of ARP, and the hop limit of IPv6.
      bytes[7] = 254
      #expect(read(bytes) == nil)
    }
  }

  @Test func `an entry has room for all addresses with their longest problems`() throws {
    let name = try NodeName(String(repeating: "n", count: 63))
    var vipClaim = VIPClaim(address: [UInt8](repeating: 1, count: 16), phase: .holding, claim: ElectionLimits.claimMax)
    (vipClaim.hardware, vipClaim.heir) = ([2, 0, 0, 0, 0, 1], name)
    vipClaim.report("\u{1B}" + String(repeating: "ü", count: 999))
    let content = RegistryEntry.Content.addresses(Array(repeating: vipClaim, count: ElectionLimits.addressesMax))
    let entry = RegistryEntry(key: .addresses(name), version: EntryVersion(incarnation: 1, sequence: 1), content: content)
    #expect(try RegistryEntry(payload: entry.payload()) == entry)
    #expect(vipClaim.problem == String(repeating: "ü", count: 75))
  }
}
