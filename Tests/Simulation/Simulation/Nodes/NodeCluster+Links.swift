import Consensus
import Membership
import Primitives

/// A model of `LinkDriver`, `LinkAdmission` and `MembershipStatus` around the real `NameClaim` and `Refusals`.
extension NodeCluster {
  struct Links {
    var open: [NodeName: Link] = [:]
    var claims: [NodeName: NameClaim] = [:]
    var nextDial: [NodeName: Instant] = [:]
    var refusals: Refusals = Refusals()
    var exclusion: Rejection?
    var nameRefusedBy: Set<NodeName> = []
    var incarnation: UInt64 = 0
    /// The log had this node at another address when the process started.
    var hasMoved: Bool = false
  }

  struct Link {
    let host: Int
    let life: Int
    var heardAt: Instant
    /// A large packet is lost again and again, and all later ones wait behind it.
    var isJammed: Bool = false
    var wasMember: Bool = false
  }

  enum Rejection { case copy, nameInUse, formerVoter, declined }

  static let smallPacketBytesMax: Int = 1_400

  func hasLink(_ index: Int, to host: Int) -> Bool { nodes[index].process?.links.open[nodes[host].name]?.host == host }

  mutating func openLinks(_ index: Int) {
    guard let process = nodes[index].process else { return }
    process.links.incarnation = nodes[index].disk.incarnation
    process.links.hasMoved = process.control.nodes[nodes[index].name].map { $0.address != nodes[index].address.host } ?? false
    if nodes[index].disk.isMarkedAsCopy { withdraw(index, as: .copy) }
  }

  /// The host at which a frame arrives, if any.
  mutating func carry(_ parcel: Parcel, from index: Int, to name: NodeName) -> Int? {
    guard let process = nodes[index].process, let link = process.links.open[name], !link.isJammed else { return nil }
    guard parcel.isLarge, nodes[index].losesLargePackets || nodes[link.host].losesLargePackets else { return link.host }
    counts.linksJammed += 1
    process.links.open[name]?.isJammed = true
    return nil
  }

  mutating func closeLink(of index: Int, to name: NodeName, _ reason: SWIM.LinkDownReason) {
    nodes[index].process?.links.open[name] = nil
    feed(index, .linkDown(name, reason))
    feedRaft(index, .peerUnreachable(name))
  }

  mutating func tendLinks(_ index: Int) {
    guard faults.areOfMachines, let process = nodes[index].process else { return }
    for name in listed where name != nodes[index].name {
      if let link = process.links.open[name] { keepAlive(link, of: index) }
      guard process.links.open[name] == nil, now >= process.links.nextDial[name] ?? .zero else { continue }
      let addresses = process.seeds.filter { $0.name == name }.map(\.address) + [process.swim.member(name)?.address]
      let hosts = up.filter { addresses.contains(nodes[$0].address) && areLinked(index, $0) }
      if !hosts.isEmpty { dial(hosts[generator.index(below: hosts.count)], from: index) }
    }
  }

  private mutating func keepAlive(_ link: Link, of index: Int) {
    guard let process = nodes[index].process else { return }
    let name = nodes[link.host].name
    guard areLinked(index, link.host), !link.isJammed else {
      if now - link.heardAt >= .seconds(3) { closeLink(of: index, to: name, .timedOut) }
      return
    }
    let isMember = knows(index, link.host)
    let isRemoved =
      !isMember && (link.wasMember || process.control.trust.nodes.contains(name) && !isLaterMember(link.host, at: index))
    guard nodes[link.host].life == link.life, hasLink(link.host, to: index), !isRemoved, process.withdrawal != .copy else {
      return closeLink(of: index, to: name, .closed)
    }
    process.links.open[name]?.heardAt = now
    process.links.open[name]?.wasMember = isMember
  }

  private mutating func dial(_ host: Int, from index: Int) {
    for (judge, peer) in [(host, index), (index, host)] {
      guard let code = rejection(of: peer, by: judge) else { continue }
      let pause: Duration = .seconds(code == .nameInUse ? 4 : 10)
      let process = nodes[index].process
      process?.links.nextDial[nodes[host].name] = now + generator.duration(in: (pause / 2)...pause)
      if code != .copy { note(code == .nameInUse ? .copy : .noMember, of: peer, at: judge) }
      if peer == index || code == .copy || code == .formerVoter { refused(peer, by: judge, code) }
      return
    }
    for (own, peer) in [(host, index), (index, host)] {
      guard let process = nodes[own].process, let incarnation = nodes[peer].process?.links.incarnation else { continue }
      let name = nodes[peer].name
      process.links.open[name] = Link(host: peer, life: nodes[peer].life, heardAt: now)
      process.links.claims[name, default: NameClaim()].grant(to: incarnation)
      process.links.refusals.linked(name, at: [nodes[peer].address.host])
      process.links.exclusion = nil
      process.links.nameRefusedBy.remove(name)
      feed(own, .linkUp(name, incarnation: incarnation))
      announceHead(own)
    }
  }

  private func rejection(of peer: Int, by index: Int) -> Rejection? {
    guard let process = nodes[index].process, let incarnation = nodes[peer].process?.links.incarnation else { return nil }
    if process.withdrawal == .copy { return .copy }
    let name = nodes[peer].name
    if let link = process.links.open[name], now - link.heardAt < .milliseconds(1_500),
      process.links.claims[name]?.yields(to: incarnation, isAtHoldersAddress: link.host == peer) == false
    {
      return .nameInUse
    }
    if QuorumRecovery.formerAuthorities(of: name, in: process.control).contains(nodes[peer].disk.authority),
      process.control.desiredState(of: name) == .gone || !knows(index, peer)
    {
      return .formerVoter
    }
    return believes(index, peer) || isLaterMember(peer, at: index) && knownLeader(index) == nil ? nil : .declined
  }

  private func isLaterMember(_ peer: Int, at index: Int) -> Bool {
    guard let own = nodes[index].process?.control, let theirs = nodes[peer].process?.control else { return false }
    return own.desiredState(of: nodes[peer].name) != .gone && theirs.trust.version > own.trust.version
  }

  private func note(_ kind: Refusal.Kind, of peer: Int, at index: Int) {
    guard let process = nodes[index].process, kind == .copy || process.links.open[nodes[peer].name] == nil else { return }
    process.links.refusals.note(Refusal(of: nodes[peer].name, at: nodes[peer].address.host, kind, reason: ""), at: clock(index))
  }

  private mutating func refused(_ index: Int, by peer: Int, _ code: Rejection) {
    guard let process = nodes[index].process else { return }
    narrate("\(nodes[peer].address.host) refuses \(nodes[index].address.host): \(code)")
    note(code == .copy ? .copy : .refusing, of: peer, at: index)
    if code != .copy, process.links.open.isEmpty, !process.raft.isLeader { process.links.exclusion = code }
    if code == .formerVoter, !QuorumRecovery.isReadmitted(nodes[index].name, in: process.control) {
      withdraw(index, as: .formerVoter)
    }
    if code == .nameInUse, process.links.hasMoved, !process.links.nameRefusedBy.insert(nodes[peer].name).inserted {
      withdraw(index, as: .copy)
    }
  }
}

extension NodeCluster.Parcel {
  fileprivate var isLarge: Bool {
    switch self {
    case .raft(let bytes), .catchUp(let bytes), .rollCall(let bytes), .forward(let bytes, _):
      bytes.count > NodeCluster.smallPacketBytesMax
    case .swim, .registry, .renew, .acknowledge, .written: false
    }
  }
}
