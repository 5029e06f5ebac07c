import Cluster
import FeatureSupport
import MeshActors
import Primitives
import Trials

/// What `explain` and the dashboard say about trials.
package struct TrialNotes: Sendable {
  /// How long the dashboard keeps showing a dropped trial.
  private static let newsMilliseconds: UInt64 = 600_000

  private let cluster: ConnectedCluster
  private let snapshots: SnapshotPublisher

  private var records: TrialRecords { TrialRecords(cluster.view.control) }

  package init(cluster: ConnectedCluster, snapshots: SnapshotPublisher) {
    self.cluster = cluster
    self.snapshots = snapshots
  }

  /// A note for `explain` that says which configuration its output is based on.
  package func note() async -> String? {
    guard let running = records.runningStatus else { return nil }
    let serves = await snapshots.serving?.trial == running.number
    return "\(running.title) is running; \(cluster.local.name) answers \(serves ? "with" : "without") that change"
  }

  /// The dashboard's notice about a running or recently dropped trial.
  package var news: String? {
    guard let last = records.statuses.last else { return nil }
    let now = cluster.clock.milliseconds()
    let wasDroppedLately = last.phase == .dropped && now - min(now, last.ended) < Self.newsMilliseconds
    let isNews = last.phase == .running || wasDroppedLately
    return isNews ? last.sentence : nil
  }
}
