import Consensus
import Membership
import Networking
import Primitives

/// Spreads the revision that this node serves and the version of its trust bundle: to the voters, and in its row only where somebody
/// could not learn them otherwise.
extension ClusterCore {
  func report(revisionServed: UInt64) {
    guard nodeRow.revisionServed != revisionServed else { return }
    nodeRow.revisionServed = revisionServed
    reportSoon()
  }

  /// Changes come in bursts.
  func reportSoon() {
    guard !exchange(&isReporting, with: true) else { return }
    loop.schedule(after: ClusterLimits.reportDelay) { [weak self] in
      guard let self, !isStopped else { return }
      isReporting = false
      reportProgress()
    }
  }

  func reportProgress() {
    guard let written = registry.registry.progress(of: local.name, reported: nil) else { return }
    let own = NodeProgress(
      revisionServed: nodeRow.revisionServed, trustBundleVersion: nodeRow.trustBundleVersion, row: written.row)
    let before: NodeProgress? = progress.table[local.name]
    progress.advance(to: own)
    progress.tell(liveVoters)
    if before != own { progressChanged() }
    guard own != written, needsProgressInRow, !exchange(&isRowDue, with: true) else { return }
    // Every node verifies the row of every other: these must not come at once.
    let spread: Duration = ClusterLimits.rowSpreadPerMember * membership.liveCount
    let delay = ClusterLimits.rowDelay + max(ClusterLimits.rowDelay, spread) * Double.random(in: 0...1)
    loop.schedule(after: delay) { [weak self] in
      guard let self, !isStopped else { return }
      isRowDue = false
      if needsProgressInRow { try? registry.publish(node: nodeRow) }
    }
  }

  /// Where no voter lives, nobody keeps the table. A node that cannot reach the leader cannot tell it either.
  private var needsProgressInRow: Bool {
    rollCall.health.outage?.leaderElsewhere != nil
      || liveVoters.isEmpty && !raftStatus.configuration.isVoter(local.name) && membership.liveCount > 1
  }

  /// Besides this node; the leader first.
  private var liveVoters: [NodeName] {
    let status: RaftStatus = raftStatus
    let leader: [NodeName] = status.leader.map { [$0] } ?? []
    return (leader + status.configuration.voters.filter { $0 != status.leader }).filter {
      $0 != local.name && membership.member($0)?.state.isLive == true
    }
  }

  func receiveProgress(_ bytes: [UInt8], from node: NodeName) {
    guard let message = try? ProgressMessage(decoding: bytes) else { return }
    let cost: Int = if case .ask = message { progress.table.count * ClusterLimits.progressEntryBytes } else { bytes.count }
    guard membership.admits(bytes: cost, from: node) else { return }
    progress.receive(message, from: node)
    if case .report = message { progressChanged() }
  }

  /// All nodes report at once.
  private func progressChanged() { candidatesChangedSoon(after: ClusterLimits.reportDelay) }

  /// The progress of every node with a row, as the first voter that answers knows it.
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
    return registry.registry.ownersWithRows.reduce(into: [:]) { $0[$1] = knownProgress(of: $1) }
  }

  func knownProgress(of node: NodeName) -> NodeProgress? {
    registry.registry.progress(of: node, reported: progress.table[node])
  }
}
