import Inspection
import Primitives

/// Any bytes as the record of a release, which is then judged with extreme counts.
func fuzzRelease(_ bytes: [UInt8]) {
  guard let release = try? Release(decoding: bytes) else { return }
  promise((try? Release(decoding: release.encoded)) == release, "a record is read as it was written")
  var facts = ReleaseDecision.Facts(now: 1_800_000_000_000, selector: release.written)
  let side = ReleaseStep.Side(attempts: .max, failed: bytes.count % 2 == 0 ? .max : 0, slow: UInt32(bytes.count))
  let report = ReleaseReport(steps: [ReleaseStep(number: release.judged + 1, canary: side, primary: side)])
  facts.reports = ["n1": report, "n2": report]
  let next = ReleaseDecision(release, ReleasePlan(weights: [10, 50], interval: .seconds(60)), facts).release
  promise(next.weight >= release.weight || !next.phase.isUnderWay, "a weight never goes back")
}
