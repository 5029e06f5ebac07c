import FeatureSupport
import MeshActors
import Networking
import NodeSetup
import Primitives
import Problems
import Telemetry

/// Shows the node's replaced processes, and ends them with the node.
struct ReplacedProcessWatch: NodeComponent {
  let replaced: ReplacedProcesses

  func stop(_ phase: StopPhase) async { if case .drained = phase { replaced.endAll() } }

  func problems() async -> [Problem] {
    let now = EventLoop.monotonicNow()
    return replaced.all.compactMap { entry in
      guard entry.status?.trouble != nil || now - entry.heardAt >= ReloadLimits.silence else { return nil }
      let reason = entry.status.map { $0.trouble ?? "it does not report" } ?? "its version cannot"
      let minutes =
        Int((entry.status?.endsInSeconds ?? (entry.heardAt + ReloadLimits.withoutFollowing - now).inSeconds) / 60) + 1
      let end = minutes > 0 ? "it is due to cut its connections within \(minutes) min" : "it is overdue to end"
      return Problem(.replacedProcess, "the replaced process \(entry.process) follows no change, as \(reason); \(end)")
    }
  }

  func metrics() async -> [MetricFamily] {
    let all = replaced.all
    return [
      MetricFamily(\.meshReplacedProcesses, value: Double(all.count)),
      MetricFamily(\.meshReplacedConnections, value: Double(all.reduce(0) { $0 + ($1.status?.connections ?? 0) })),
    ]
  }
}
