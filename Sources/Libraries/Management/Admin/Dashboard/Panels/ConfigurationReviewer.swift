import AdminProtocol
import Cluster
import Consensus
import MeshActors
import MeshObjects
import Networking
import Proxy

/// Analyzes the configuration in force whenever the `ConfigurationReview` has no current findings.
struct ConfigurationReviewer {
  let review: ConfigurationReview
  let proxy: ProxyRuntime
  let clock: WallClock
  let analysisSource: AnalysisSource

  /// Returns nil when the time is up.
  func findings(in control: ControlState, within time: Duration = .seconds(60)) async -> ConfigurationReview.Findings? {
    await review.findings(in: control, by: self, within: time)
  }

  func analyze(_ control: ControlState) async -> ConfigurationReview.Findings {
    let live: LiveConfiguration = await analysisSource.facts()
    let findings: [Finding]? = try? await LongWork.run { [now = clock.seconds] _ in
      // Each object is a separate source, so that line numbers are relative to its own YAML.
      let sources = control.sortedObjects.map { key, stored in
        ConfigSource(name: ShownDifference.id(of: key), text: StoredDifference.text(key, stored.bytes))
      }
      return ConfigurationAnalysis(live: live, stored: sources, now: now).findings().filter { $0.severity >= .warning }
    }
    return Dictionary(grouping: findings ?? []) { $0.source.isEmpty ? $0.object : $0.source }
  }
}
