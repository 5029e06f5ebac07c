import Primitives
import Telemetry
import Testing

// istio-api 15.2: overrides of metrics.

private let service = ServiceLabels(host: "reviews", name: "reviews", namespace: "default")

private func flow(_ changes: LabelChanges?, source: String = "productpage") -> FlowLabels {
  var labels = FlowLabels(
    reporter: .source, source: WorkloadLabels(workload: source, namespace: "default"), destination: .unknown, service: service)
  labels.changes = changes
  return labels
}

extension RequestMetrics {
  fileprivate mutating func count(_ flow: FlowID, code: UInt16 = 200) {
    record(
      flow, RequestOutcome(requestProtocol: .http, responseCode: code), duration: .zero, requestBytes: 0, responseBytes: 0)
  }

  fileprivate func series(_ name: String) -> [MetricSeries] { snapshot.first { $0.name == name }?.series ?? [] }
}

@Test func `a disabled metric of one workload is that workload's alone`() {
  var metrics = RequestMetrics()
  metrics.count(metrics.flow(flow(LabelChanges(disabled: [.requestSize]))))
  metrics.count(metrics.flow(flow(nil, source: "details")))
  #expect(metrics.series("istio_requests_total").count == 2)
  #expect(metrics.series("istio_request_bytes").count == 1)
}

@Test func `series that differ in a removed label only are one`() throws {
  var metrics = RequestMetrics()
  let changed = metrics.flow(flow(LabelChanges(labels: [.requestCount: ["response_code": .removed]])))
  metrics.count(changed, code: 200)
  metrics.count(changed, code: 404)
  let series = metrics.series("istio_requests_total")
  #expect(series.map(\.value) == [.number(2)])
  #expect(series[0].labelNames?.contains("response_code") == false)
  #expect(metrics.series("istio_request_bytes").count == 2)
}

@Test func `labels of requests leave room for other services`() {
  var metrics = RequestMetrics()
  var labels = flow(LabelChanges(labels: [.requestCount: ["request_host": .value(0)]]))
  for caller in 0...(TelemetryLimits.flowsMax / TelemetryLimits.tagValuesMax) {
    labels.source.workload = "caller\(caller)"
    let base = metrics.flow(labels)
    for number in 0..<TelemetryLimits.tagValuesMax { _ = metrics.flow(base, tagged: ["h\(number)"]) }
  }
  labels.source.workload = "late"
  let late = metrics.flow(labels)
  #expect(metrics.reading.labels(of: late) == labels)
}

@Test func `labels of a request have series of their own, up to a limit`() throws {
  var metrics = RequestMetrics()
  let changes = LabelChanges(labels: [.requestCount: ["request_host": .value(0), "destination_version": .value(1)]])
  let base = metrics.flow(flow(changes))
  let count = TelemetryLimits.tagValuesMax + 10
  for number in 0..<count { metrics.count(metrics.flow(base, tagged: ["h\(number)", "v9"])) }
  let text = Exposition.text(metrics.snapshot.filter { $0.name == "istio_requests_total" })
  #expect(text.contains(#"destination_version="v9""#))
  #expect(text.contains(#"request_host="h0"} 1"#))
  #expect(text.contains(#"request_host="other"} 10"#))
  #expect(metrics.series("istio_requests_total").count == TelemetryLimits.tagValuesMax + 1)
  #expect(metrics.series("istio_request_bytes").count == 1)
}
