import AdminProtocol
import Cluster
import Consensus
import MeshActors
import Primitives

/// The history of the configuration with the time of each change. The log has no times, so they come from the events that the
/// running nodes remember.
struct TimedHistory {
  let cluster: ClusterRuntime
  let overviewCache: OverviewCache
  let clock: WallClock
  let configurationReader: ConfigurationReader

  /// How long a collection of the nodes' events is reused.
  private static let eventsAgeMax: Duration = .seconds(1)

  func revisions() async -> [RevisionInfo] {
    var revisions = configurationReader.history()
    // A worker node may not read other nodes' events.
    guard let newest = revisions.first?.revision, !cluster.isWorker else { return revisions }
    let began = clock.milliseconds()
    var traffic = await overviewCache.overview().traffic
    if traffic.time < began, !traffic.events.contains(where: { $0.revision == newest }) {
      try? await Task.sleep(for: Self.eventsAgeMax)
      traffic = await overviewCache.overview().traffic
    }
    let times = Dictionary(traffic.events.compactMap { event in event.revision.map { ($0, event.time) } }) { min($0, $1) }
    for index in revisions.indices {
      revisions[index].time = times[revisions[index].revision].map { UTCTime.text(seconds: Int64($0 / 1000)) }
    }
    return revisions
  }
}
