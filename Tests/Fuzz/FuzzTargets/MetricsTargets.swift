import Primitives

@testable import Telemetry

/// Any bytes as an application's metrics: what a node shows of them is such a text again, and says the same, with the control
/// characters of labels escaped.
func fuzzApplicationMetrics(_ bytes: [UInt8]) {
  guard let families = try? ApplicationMetrics.families(in: bytes, identity: []) else { return }
  let page = Exposition.page([], applications: ApplicationFamily.merged([families]))
  guard let again = try? ApplicationMetrics.families(in: page, identity: []) else {
    return promise(false, "what is shown can be read")
  }
  func samples(_ families: [ApplicationFamily]) -> [String] {
    families.flatMap(\.samples).map { sample in
      // Neither zero nor what is no number has a sign that matters.
      let value = sample.value.isNaN ? "NaN" : "\(sample.value + 0)"
      let labels = sample.labels.map { label -> [String] in
        let parts = label.value.unicodeScalars.map { $0.steersTerminals && $0 != "\n" ? $0.escaped(asASCII: true) : String($0) }
        return [label.name, Exposition.shown(parts.joined())]
      }
      return "\(sample.name) \(labels) \(value) \(sample.unixMilliseconds ?? 0)"
    }.sorted()
  }
  promise(samples(again) == samples(families), "no sample is lost or changed")
}
