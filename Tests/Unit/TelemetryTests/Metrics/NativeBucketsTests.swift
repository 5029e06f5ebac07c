import Primitives
import Protobuf
import Testing

@testable import Telemetry

// Exponential buckets as Prometheus has them, and its protobuf messages.

private let flow = FlowLabels(
  reporter: .source, source: .unknown, destination: .unknown,
  service: ServiceLabels(host: "reviews", name: "reviews", namespace: "x"))
private let outcome = RequestOutcome(requestProtocol: .http, responseCode: 200)

/// The one duration histogram after requests of these durations.
private func durations(_ durations: [Duration], before: [Duration] = []) -> MetricFamily {
  var metrics = RequestMetrics()
  let flow = metrics.flow(flow)
  func count(_ duration: Duration) {
    metrics.record(flow, outcome, duration: duration, requestBytes: 0, responseBytes: 1000)
  }
  before.forEach(count)
  metrics.countNativeBuckets()
  durations.forEach(count)
  metrics.recordTrace(
    TraceID(high: 1, low: 2), flow, outcome, duration: durations[0], unixMilliseconds: 1_700_000_000_250)
  return metrics.snapshot.first { $0.name == "istio_request_duration_milliseconds" }
    ?? MetricFamily(name: "missing", help: "", kind: .histogram, labelNames: [], series: [])
}

@Test func `a value lies in the bucket whose bounds are powers of the eighth root of two`() throws {
  // Upper bounds belong to their bucket.
  for (milliseconds, bucket) in [(1, 0), (2, 8), (4, 16), (1024, 80), (3, 13), (5, 19), (1000, 80)] {
    let native = try #require(durations([.milliseconds(milliseconds)]).series[0].native)
    #expect(native.first == bucket, "\(milliseconds) ms")
    #expect(native.counts == [1])
  }
  #expect(durations([.microseconds(500)]).series[0].native?.first == -8)
  #expect(durations([.zero]).series[0].native?.counts == [])
}

@Test func `workers' exponential buckets are added up, whichever has the lower ones`() {
  let (slow, fast) = (durations([.seconds(1)]), durations([.milliseconds(1), .milliseconds(1)]))
  for order in [[slow, fast], [fast, slow]] {
    let native = MetricFamily.merged([[order[0]], [order[1]]])[0].series[0].native
    #expect(native?.first == 0)
    #expect(native?.total == 3)
    #expect(native?.counts.last == 1)
  }
}

@Test func `a scraper of protobuf gets classic and native buckets with an exemplar`() throws {
  let family = durations([.milliseconds(1), .milliseconds(1), .milliseconds(2), .milliseconds(8)], before: [.seconds(1)])
  let page = Exposition.page([family], format: .protobuf)
  // The length takes two bytes.
  let length = Int(page[0] & 0x7F) | Int(page[1]) << 7
  #expect(page.count == length + 2)
  let fields = try fields(page[2...])
  #expect(fields[1]?.first?.text == "istio_request_duration_milliseconds")
  #expect(fields[3]?.first?.unsigned == 4)
  let metric = try nested(fields[4]?.first)
  #expect(metric[1]?.count == family.labelNames.count)
  let histogram = try nested(metric[7]?.first)
  #expect(histogram[1]?.first?.unsigned == 5)
  #expect(histogram[2]?.first?.double == 1012)
  #expect(histogram[3]?.count == 20)
  // Schema 3, as zigzag has it.
  #expect(histogram[5]?.first?.unsigned == 6)
  // The request from before is with the zeros.
  #expect(histogram[7]?.first?.unsigned == 1)
  let spans = try (histogram[12] ?? []).map { try nested($0) }
  #expect(spans.map { $0[1]?.first?.unsigned ?? 0 } == [0, 14, 30])
  #expect(spans.map { $0[2]?.first?.unsigned } == [1, 1, 1])
  // 2, 1, 1 as differences: +2, −1, 0.
  #expect(histogram[13]?.first?.bytes.map(Array.init) == [4, 1, 0])
  let exemplars = try (histogram[3] ?? []).compactMap { try nested($0)[3]?.first }
  #expect(exemplars.count == 1)
  let label = try nested(nested(exemplars.first)[1]?.first)
  #expect(label[2]?.first?.text == "00000000000000010000000000000002")
}

private func nested(_ field: ProtobufReader.Field?) throws -> [Int: [ProtobufReader.Field]] {
  try fields(try #require(field?.bytes))
}

private func fields(_ message: ArraySlice<UInt8>) throws -> [Int: [ProtobufReader.Field]] {
  var reader = ProtobufReader(message)
  var fields: [Int: [ProtobufReader.Field]] = [:]
  while let field = try reader.next() { fields[field.number, default: []].append(field) }
  return fields
}

extension ProtobufReader.Field {
  fileprivate var text: String? { bytes.map { String(decoding: $0, as: UTF8.self) } }
  fileprivate var double: Double? { unsigned.map(Double.init(bitPattern:)) }
}
