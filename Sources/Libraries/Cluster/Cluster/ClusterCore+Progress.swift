import ActorCluster
import Consensus
import Membership
import Networking
import Primitives

/// Reports this node's served revision and trust bundle version to the voters. They go into its registry entry only if some node
/// could not learn them otherwise.
extension ClusterCore {
  func report(revisionServed: UInt64) {
    guard ownEntries.node.revisionServed != revisionServed else { return }
    ownEntries.note(revisionServed: revisionServed)
    reportSoon()
  }

  func reportSoon() {
    progress.reportSoon { [weak self] in
      if let self, !isStopped { reportProgress() }
    }
  }

  /// Sends this node's progress to the live voters that lack it.
  /// If they cannot collect it, also schedules a new registry entry.
  func reportProgress() {
    guard let inEntry = registry.registry.progress(of: local.name, reported: nil) else { return }
    let current = NodeProgress(
      revisionServed: ownEntries.node.revisionServed, trustBundleVersion: ownEntries.node.trustBundleVersion,
      entryVersion: inEntry.entryVersion)
    let lastReported: NodeProgress? = progress.table[local.name]
    progress.advance(to: current)
    progress.tell(liveVoters)
    if lastReported != current { progressChanged() }
    guard current != inEntry, needsProgressInEntry else { return }
    progress.updateEntryLater(liveMembers: membership.liveCount) { [weak self] in
      if let self, !isStopped, needsProgressInEntry { try? ownEntries.publishNode() }
    }
  }

  /// Whether to gossip this node's progress in its registry entry, as no live voter collects it or the leader is unreachable.
  private var needsProgressInEntry: Bool {
    if healthPoll.health.outage?.leaderElsewhere != nil { return true }
    return liveVoters.isEmpty && !raftStatus.configuration.isVoter(local.name) && membership.liveCount > 1
  }

  /// The live voters other than this node, with the leader first.
  private var liveVoters: [NodeName] {
    let status: RaftStatus = raftStatus
    let leader: [NodeName] = status.leader.map { [$0] } ?? []
    return (leader + status.configuration.voters.filter { $0 != status.leader }).filter {
      $0 != local.name && membership.member($0)?.state.isLive == true
    }
  }

  func receiveProgress(_ bytes: [UInt8], from node: NodeName) {
    guard let message = try? ProgressMessage(decoding: bytes) else { return }
    // A request for the table is small, so charge its sender for the size of the answer.
    let cost: Int = if case .ask = message { progress.table.count * ClusterLimits.progressEntryBytes } else { bytes.count }
    guard membership.admits(bytes: cost, from: node) else { return }
    progress.receive(message, from: node)
    if case .report = message { progressChanged() }
  }

  /// Debounces the update, because all nodes report at about the same time.
  private func progressChanged() { candidatesChangedSoon(after: ClusterLimits.reportDelay) }

  /// Fetches the progress of every node in the registry from the first voter that responds.
  nonisolated(nonsending) func fetchProgress() async -> [NodeName: NodeProgress] {
    reportProgress()
    if !raftStatus.configuration.isVoter(local.name) {
      for voter in liveVoters.prefix(ClusterLimits.progressSourcesMax) {
        let isAnswered: Bool = await withCheckedContinuation { continuation in
          progress.fetch(from: voter) { continuation.resume(returning: $0) }
        }
        if isAnswered { break }
      }
    }
    return registry.registry.ownersWithEntries.reduce(into: [:]) { $0[$1] = knownProgress(of: $1) }
  }

  func knownProgress(of node: NodeName) -> NodeProgress? {
    registry.registry.progress(of: node, reported: progress.table[node])
  }
}
