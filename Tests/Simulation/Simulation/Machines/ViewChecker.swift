import Consensus
import Primitives

/// Compares what the nodes report with what is so.
struct ViewChecker {
  private static let outageMax: Duration = .seconds(10)
  private static let differenceMax: Duration = .seconds(12)

  private(set) var longestSilentOutage: Duration = .zero
  private(set) var longestSilentDifference: Duration = .zero
  private var writableAt: Instant = .zero
  /// For how long each pair that differs has done so without a word.
  private var differences: [NodeCluster.Way: Duration] = [:]

  /// - Parameter isWriting: a client tries all the time, so that only a commit shows that a write was possible.
  mutating func look(at cluster: inout NodeCluster, after time: Duration, isWriting: Bool) {
    let up = cluster.up
    writableAt = !isWriting && up.contains(where: cluster.couldCommit) ? cluster.now : max(writableAt, cluster.committedAt)
    for index in up {
      checkOutage(at: index, &cluster)
      for other in up where other > index { compare(NodeCluster.Way(from: index, to: other), after: time, &cluster) }
    }
  }

  private mutating func checkOutage(at index: Int, _ cluster: inout NodeCluster) {
    guard let process = cluster.nodes[index].process else { return }
    let time = min(cluster.now - writableAt, cluster.clock(index) - process.startedAt)
    guard time > longestSilentOutage, !process.reportsOutage(at: cluster.clock(index)) else { return }
    longestSilentOutage = time
    guard time >= Self.outageMax else { return }
    cluster.checker.note("no silent outage", "\(process.raft.local) has no error after \(time) without a possible write")
  }

  private mutating func compare(_ pair: NodeCluster.Way, after time: Duration, _ cluster: inout NodeCluster) {
    guard let a = cluster.nodes[pair.from].process, let b = cluster.nodes[pair.to].process else { return }
    guard a.isReady, b.isReady else { return differences[pair] = nil }
    if a.control.revision == b.control.revision {
      differences[pair] = a.control.objects == b.control.objects ? nil : differences[pair] ?? .zero
    }
    // Nothing can compare two nodes between which no packet passes.
    guard let before = differences[pair], cluster.areLinked(pair.from, pair.to) else { return }
    let names = [a.raft.local, b.raft.local]
    let isTold = [a.health, b.health].contains { health in
      health.outage != nil || names.contains { health.pollResult[$0]?.trouble == .diverged }
        || health.pollResult.refusals.contains { names.contains($0.node) }
    }
    guard !isTold else { return }
    differences[pair] = before + time
    longestSilentDifference = max(longestSilentDifference, before + time)
    guard before + time >= Self.differenceMax else { return }
    cluster.checker.note("no silent difference", "\(names) are ready, and have differed at one revision for \(before + time)")
  }
}

extension NodeCluster {
  /// Whether this node leads, and reaches a majority whose disks work.
  fileprivate func couldCommit(_ index: Int) -> Bool {
    func stores(_ host: Int) -> Bool {
      nodes[host].process?.takesPart == true && max(nodes[host].diskStalledUntil, nodes[host].diskFailsUntil) <= now
    }
    guard let process = nodes[index].process, process.raft.isLeader, stores(index) else { return false }
    let configuration = process.raft.status.configuration
    let reached = up.filter { $0 == index || hasLink(index, to: $0) && areLinked(index, $0) }
    return reached.count { stores($0) && configuration.isVoter(nodes[$0].name) } >= configuration.quorum
  }
}
