import AdminProtocol
import Cluster
import Inspection
import MeshActors
import MeshObjects

/// Plans `rollout promote`, `abort` and `undo`.
struct ReleaseEnd {
  let request: ReleaseName
  let record: ReleaseRecord
  let view: ClusterView

  func change(isPromoted: Bool, author: String, at now: UInt64) throws(AdminFailure) -> ConfigChange {
    var release = record.release
    if let version = request.to, release.candidate["version"] != version, release.names.candidate != version {
      let latest = release.candidate.isEmpty ? "it has had none" : "the latest one is of \(release.names.candidate)"
      throw AdminFailure.invalid(
        "\(record.id) has no release of \(version.prefix(80)): \(latest); --to names the version that is or was released")
    }
    let isUndone = request.undo == true && !isPromoted && release.phase == .succeeded
    guard release.phase.isUnderWay || isUndone else {
      let name = record.service.name
      let wayBack =
        release.phase == .succeeded ? "undo \(name)" : "start \(name) --to VERSION, and then rollout promote \(name)"
      let hint = isPromoted ? "" : "; to go back further: mesh-node rollout \(wayBack)"
      throw AdminFailure.invalid("no release of \(record.id) is under way: it is \(release.phase.rawValue)\(hint)")
    }
    let forecast = SelectorForecast(
      of: record.service, in: view.control, workloads: view.workloadRecords(in: record.service.namespace))
    let harm =
      if isPromoted {
        forecast.harm(ofPromoting: release, workloadsMin: record.plan(in: view.control)?.workloadsMin)
      } else if isUndone {
        forecast.harm(ofUndoing: release)
      } else {
        forecast.harm(ofAborting: release)
      }
    if let harm, request.force != true { throw AdminFailure.invalid("\(harm); nothing was changed, and --force goes ahead") }
    if isUndone {
      release.undo(because: "undone by \(author)", at: now)
    } else {
      release.end(isPromoted: isPromoted, because: "\(isPromoted ? "promoted" : "aborted") by \(author)", at: now)
    }
    let entry = ReleaseEntry(ReleaseRecord(service: record.service, release: release), over: view.control)
    return isUndone ? entry.undoingChange(author: author) : entry.endingChange(author: author)
  }

}
