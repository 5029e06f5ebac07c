import Inspection
import MeshActors
import MeshObjects
import Problems
import Telemetry

/// The releases of a cluster in `status` and in the metrics.
struct ReleaseReports {
  private let records: [ReleaseRecord]

  init(_ records: [ReleaseRecord]) { self.records = records }

  /// Reports releases in progress, and failed ones whose selector the Service still has.
  func problems(stoppedHere: [ReleaseRecord]) -> [Problem] {
    let open = records.filter {
      $0.release.phase.isUnderWay || ($0.release.phase == .failed && $0.release.written != $0.release.primary)
    }
    let states = open.map { record -> String in
      let release = record.release
      // While progressing, the stored message dates from the last weight change, so it is not shown.
      let state =
        release.phase == .progressing
        ? "\(record.id) is being released: \(release.names.candidate) gets \(release.weight) %" : record.sentence
      let remedy = release.remedy(forSelector: release.written).map { "; \($0)" } ?? ""
      return "\(state)\(remedy); see: mesh-node rollout status \(record.service.name) -n \(record.service.namespace)"
    }
    let stops = stoppedHere.map {
      "this node sends \($0.release.names.candidate) of \($0.id) no requests: too many of its own have failed there"
    }
    return (states + stops).map { Problem(.release, $0) }
  }

  var metrics: [MetricFamily] {
    guard !records.isEmpty else { return [] }
    func values(_ record: ReleaseRecord) -> [String] { [record.service.namespace, record.service.name] }
    return [
      MetricFamily(
        \.meshReleasePhase,
        records.flatMap { record in
          Release.Phase.allCases.map { (values(record) + [$0.rawValue], record.release.phase == $0 ? 1 : 0) }
        }),
      MetricFamily(\.meshReleaseWeight, records.map { (values($0), Double($0.release.weight)) }),
    ]
  }
}

extension ReleaseRecord {
  package var sentence: String {
    let weight = release.phase.isUnderWay ? " at \(release.weight) %" : ""
    let reason = release.message.isEmpty ? "" : ": \(release.message)"
    return "the release of \(id) to \(release.names.candidate) is \(release.phase.rawValue)\(weight)\(reason)"
  }
}
