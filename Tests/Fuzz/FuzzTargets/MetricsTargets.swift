import Primitives

@testable import Telemetry

/// Any bytes as an application's metrics: what a node shows of them is such a text again, says the same, and breaks no rule for
/// which Prometheus rejects a page.
func fuzzApplicationMetrics(_ bytes: [UInt8]) {
  guard let families = try? ApplicationMetrics.families(in: bytes, identity: [ApplicationFamily.Label("app", "a")]) else {
    return
  }
  for sample in families.flatMap(\.samples) {
    let names: [String] = sample.labels.map(\.name)
    promise(Set(names).count == names.count, "no label comes twice")
    promise(!names.contains { $0 == "__name__" || $0.utf8.contains(ASCII.colon) }, "labels have names that are allowed")
    promise(sample.unixMilliseconds ?? 0 >= 0, "a timestamp has no sign")
  }
  let page = Exposition.page([], applications: ApplicationFamily.merged([families]))
  promise(!page.contains(0) && String(validating: page, as: UTF8.self) != nil, "the page is text")
  // The node's own label may be one more than an application may have.
  if families.contains(where: { $0.samples.contains { $0.labels.count > TelemetryLimits.applicationLabelsMax } }) { return }
  guard let again = try? ApplicationMetrics.families(in: page, identity: []) else {
    return promise(false, "what is shown can be read")
  }
  func samples(_ families: [ApplicationFamily]) -> [String] {
    families.flatMap(\.samples).map { sample in
      // Neither zero nor what is no number has a sign that matters.
      let value = sample.value.isNaN ? "NaN" : "\(sample.value + 0)"
      let labels: [[String]] = sample.labels.map { [$0.name, $0.value] }
      return "\(sample.name) \(labels) \(value) \(sample.unixMilliseconds ?? 0)"
    }.sorted()
  }
  promise(samples(again) == samples(families), "no sample is lost or changed")
}
