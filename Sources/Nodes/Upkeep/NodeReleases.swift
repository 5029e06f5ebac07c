import Admin
import Cluster
import Inspection
import MeshActors
import MeshObjects
import Telemetry

/// Runs a node's controller of releases, and tells of them in its log, its metrics and `status`.
struct NodeReleases {
  let node: NodeRuntime

  private var records: [ReleaseRecord] { ReleaseRecord.all(in: node.cluster.view.control) }

  func run() async {
    let controller = ReleaseController(
      cluster: node.cluster, system: node.system, snapshots: node.snapshots, clock: node.parts.clock
    ) { [log = node.log, audit = node.parts.audit] record, revision in
      log.info(Self.sentence(record))
      audit?.note(record, revision: revision) { _ in }
    }
    await controller.run()
  }

  private static func sentence(_ record: ReleaseRecord) -> String {
    let release = record.release
    let weight = release.phase.isUnderWay ? " at \(release.weight) %" : ""
    let reason = release.message.isEmpty ? "" : ": \(release.message)"
    return "the release of \(record.id) to \(release.names.candidate) is \(release.phase.rawValue)\(weight)\(reason)"
  }

  /// Releases under way, and failed ones whose selector the Service still has.
  var notes: [String] {
    let open = records.filter {
      $0.release.phase.isUnderWay || $0.release.phase == .failed && $0.release.written != $0.release.primary
    }
    return open.map { record in
      let release = record.release
      // The sentence of a weight is as old as the weight.
      let state =
        release.phase == .progressing
        ? "\(record.id) is being released: \(release.names.candidate) gets \(release.weight) %" : Self.sentence(record)
      let remedy = release.remedy(forSelector: release.written).map { "; \($0)" } ?? ""
      return "\(state)\(remedy); see: mesh-node rollout status \(record.service.name) -n \(record.service.namespace)"
    }
      + node.snapshots.releases.stopped.map {
        "this node sends \($0.release.names.candidate) of \($0.id) no requests: too many of its own have failed there"
      }
  }

  var metrics: [MetricFamily] {
    let (records, metrics) = (records, NodeMetrics(node: node))
    guard !records.isEmpty else { return [] }
    let labels = ["namespace", "service"]
    func values(_ record: ReleaseRecord) -> [String] { [record.service.namespace, record.service.name] }
    return [
      metrics.gauge(
        "mesh_release_phase", "1 for the phase of a Service's latest release.", labels + ["phase"],
        records.flatMap { record in
          Release.Phase.allCases.map { (values(record) + [$0.rawValue], record.release.phase == $0 ? 1 : 0) }
        }),
      metrics.gauge(
        "mesh_release_weight", "Percent of the requests that go to the canary.", labels,
        records.map { (values($0), Double($0.release.weight)) }),
    ]
  }
}
