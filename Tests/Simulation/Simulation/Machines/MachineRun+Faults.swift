import Consensus
import Primitives

extension MachineRun {
  /// Returns when the fault is over.
  mutating func strike(_ fault: Fault) {
    guard let leader = cluster.leader, let configuration = cluster.nodes[leader].process?.control.configuration else { return }
    var voters = configuration.voters.compactMap(cluster.index)
    generator.shuffle(&voters)
    let time = seconds(5...22)
    switch fault {
    case .lostPromise: losePromise(of: voters.filter { $0 != leader }, behind: leader)
    case .rollback: rollBack(someHosts())
    case .clone: clone(any(of: cluster.up))
    case .slowDisks:
      let sync = generator.duration(in: .milliseconds(100) ... .milliseconds(750))
      cluster.narrate("a sync takes \(sync)")
      for host in someHosts() { cluster.nodes[host].syncTime = sync }
      wait(seconds(0...4))
      reboot(leader, after: seconds(0...3))
      wait(time)
      heal(after: "a failover on disks that stay slow")
      for host in cluster.up { cluster.nodes[host].syncTime = .zero }
    case .stalledDisks:
      if generator.chance(0.3) { reboot(voters[0], after: time) }
      wait(seconds(0...4))
      for host in someHosts() { cluster.nodes[host].diskStalledUntil = cluster.now + time }
      wait(time)
    case .failingDisks:
      wait(seconds(0...4))
      for host in someHosts() { cluster.nodes[host].diskFailsUntil = cluster.now + time }
      wait(time)
    case .partialPartition:
      cut([leader], from: [any(of: voters.filter { $0 != leader })])
      for _ in 0..<generator.below(6) { cut([any(of: cluster.up)], from: [any(of: cluster.up)]) }
      wait(time)
    case .smallPackets:
      for host in someHosts() { cluster.nodes[host].losesLargePackets = true }
      write(padding: NodeCluster.smallPacketBytesMax)
      wait(time)
      for host in cluster.up { cluster.nodes[host].losesLargePackets = false }
    case .recovery: recover(losing: Array(voters.prefix(configuration.quorum)))
    }
    cluster.cuts = []
  }

  /// A bare majority acknowledges changes. One of it forgets them, and forms a majority with those that never had them.
  private mutating func losePromise(of followers: [Int], behind leader: Int) {
    let absent = [leader] + followers.dropFirst(followers.count / 2 + 1)
    let victim = followers[0]
    let snapshot = cluster.nodes[victim].disk
    for host in absent { cluster.crash(host) }
    change(for: seconds(2...5))
    let witnesses = cluster.up.filter { $0 != victim && (followers.contains($0) || generator.chance(0.5)) }
    for host in witnesses { cluster.crash(host) }
    restore(snapshot, on: victim)
    for host in absent { cluster.start(host) }
    change(for: seconds(0...7))
    for host in witnesses { cluster.start(host) }
    wait(seconds(2...8))
  }

  private mutating func rollBack(_ hosts: [Int]) {
    var snapshots: [SimulatedDisk] = []
    for host in hosts {
      snapshots.append(generator.chance(0.3) ? firstDisks[host] : cluster.nodes[host].disk)
      change(for: seconds(0...1))
    }
    if generator.chance(0.5) { reboot(any(of: cluster.up), after: seconds(0...7)) }
    change(for: seconds(1...8))
    for (host, snapshot) in zip(hosts, snapshots) { restore(snapshot, on: host) }
    if generator.chance(0.5) { reboot(any(of: cluster.up), after: seconds(0...5)) }
    wait(seconds(2...8))
  }

  private mutating func restore(_ snapshot: SimulatedDisk, on host: Int) {
    cluster.narrate("\(cluster.nodes[host].name) is rolled back to \(snapshot.raft.last)")
    cluster.checker.expectsOneHistory = false
    cluster.crash(host)
    let lost = exchange(&cluster.nodes[host].disk, with: snapshot)
    if lost.raft.voters != snapshot.raft.voters || lost.authority != snapshot.authority { hasLostVoters = true }
    cluster.start(host)
  }

  private mutating func clone(_ original: Int) {
    let copy = cluster.addHost(cluster.nodes[original].name)
    cluster.nodes[copy].disk = cluster.nodes[original].disk
    cluster.nodes[copy].wallOffset = seconds(0...14_400) - .seconds(7_200)
    wait(seconds(0...3))
    cluster.start(copy)
    let overlap = seconds(0...12)
    wait(overlap)
    if cluster.nodes[copy].process?.withdrawal != .copy {
      // A copy from before the node had saved its own address cannot know that it has moved, and only stays refused.
      if overlap > .seconds(6), cluster.nodes[copy].process?.links.hasMoved == true {
        cluster.checker.note("one host for a name", "a copy has not withdrawn after \(overlap)")
      }
      cluster.checker.expectsOneHistory = false
    }
    let gap = seconds(1...8)
    if generator.chance(0.5) { cut([original], from: cluster.up) } else { reboot(original, after: gap) }
    if generator.chance(0.3) { reboot(copy) }
    wait(gap)
  }

  private mutating func recover(losing lost: [Int]) {
    let survivors = cluster.up.filter { !lost.contains($0) }
    let chosen = any(of: survivors)
    if generator.chance(0.5) { reboot(chosen, after: .seconds(3)) }
    change(for: .seconds(2))
    for host in lost { cluster.crash(host) }
    wait(seconds(5...12))
    cluster.recoverQuorum(on: chosen)
    wait(seconds(0...6))
    cut(lost, from: generator.chance(0.5) ? survivors : [chosen])
    for host in lost { cluster.start(host) }
    change(for: seconds(0...8))
  }

  private mutating func change(for time: Duration) {
    let before = exchange(&isWriting, with: true)
    wait(time)
    isWriting = before
  }

  private mutating func cut(_ hosts: [Int], from others: [Int]) {
    cluster.narrate("\(hosts.map { cluster.nodes[$0].name }) cannot reach \(others.map { cluster.nodes[$0].name })")
    for a in hosts {
      for b in others where a != b {
        cluster.cuts.formUnion([NodeCluster.Way(from: a, to: b), NodeCluster.Way(from: b, to: a)])
      }
    }
  }

  private mutating func someHosts() -> [Int] {
    var hosts = cluster.up
    generator.shuffle(&hosts)
    hosts.removeLast(generator.index(below: hosts.count))
    cluster.narrate("it strikes \(hosts.map { cluster.nodes[$0].name })")
    return hosts
  }

  private mutating func seconds(_ range: ClosedRange<Int>) -> Duration {
    generator.duration(in: .seconds(range.lowerBound) ... .seconds(range.upperBound))
  }
}
