import SnapshotModel
import Telemetry
import Traffic

/// Writes the spans of one tracer on one worker, and keeps the parts that they share encoded.
final class SpanRecorder {
  let tracer: Tracer
  let export: Export
  /// A reusable buffer for building tag values.
  var scratch: [UInt8] = []
  private var known: [SpanLabels.Key: SpanLabels] = [:]
  private var latestKey = SpanLabels.Key.inbound(port: 0)
  private var latest: SpanLabels?

  init(_ tracer: Tracer, _ export: Export) {
    self.tracer = tracer
    self.export = export
  }

  /// Returns the cached labels. A tracer belongs to one snapshot, so the indices in its keys stay valid.
  func labels(for key: SpanLabels.Key, _ names: () -> (operation: [UInt8], cluster: String)) -> SpanLabels {
    if latestKey == key, let latest { return latest }
    if known.count >= ProxyLimits.spanLabels { known = [:] }
    let labels = known[key] ?? SpanLabels(names(), tracer.form)
    known[key] = labels
    latestKey = key
    latest = labels
    return labels
  }
}

/// The names and tags of all spans that take one route to one cluster.
final class SpanLabels {
  enum Key: Hashable {
    case outbound(gateway: Int?, listener: Int?, RouteReference?, RouteOutcome, ClusterIndex?)
    case inbound(port: UInt16)
  }

  let operation: [UInt8]
  /// The name of a gateway's span for one attempt.
  let attempt: [UInt8]
  let cluster: SpanWriter.Tags
  /// The cluster's tags together with status 200 and no response flags.
  let success: SpanWriter.Tags

  init(_ names: (operation: [UInt8], cluster: String), _ form: SpanWriter.Form) {
    operation = names.operation
    attempt = Array("router \(names.cluster) egress".utf8)
    let tags = names.cluster.isEmpty ? [] : [("upstream_cluster", names.cluster), ("upstream_cluster.name", names.cluster)]
    cluster = SpanWriter.Tags(tags, form)
    success = SpanWriter.Tags(tags + [("http.status_code", "200"), ("response_flags", "-")], form)
  }
}
