import Primitives
import Testing

@testable import Telemetry

// Prometheus text exposition format 0.0.4 and OpenMetrics 1.0.0.

private let families = [
  MetricFamily(
    name: "mesh_calls_total", help: "Calls made.\nSecond line, back\\slash.", kind: .counter, labelNames: ["peer"],
    series: [
      MetricSeries(labelValues: ["n\"1\"\\\n"], value: .number(3)), MetricSeries(labelValues: ["a"], value: .number(1)),
    ]),
  MetricFamily(
    name: "mesh_members", help: "Members.", kind: .gauge, labelNames: [],
    series: [MetricSeries(labelValues: [], value: .number(2.5))]),
  MetricFamily(
    name: "mesh_latency_seconds", help: "Latency.", kind: .histogram, labelNames: ["lane"],
    scale: HistogramScale(shownBounds: [0.5, 1], unitsPerShown: 1000),
    series: [MetricSeries(labelValues: ["urgent"], value: .histogram(counts: [2, 1, 1], sum: 6101))]),
]

@Test func `a page is sorted and escaped in Prometheus text 0.0.4`() {
  let expected = #"""
    # HELP mesh_calls_total Calls made.\nSecond line, back\\slash.
    # TYPE mesh_calls_total counter
    mesh_calls_total{peer="a"} 1
    mesh_calls_total{peer="n\"1\"\\\n"} 3
    # HELP mesh_latency_seconds Latency.
    # TYPE mesh_latency_seconds histogram
    mesh_latency_seconds_bucket{lane="urgent",le="0.5"} 2
    mesh_latency_seconds_bucket{lane="urgent",le="1"} 3
    mesh_latency_seconds_bucket{lane="urgent",le="+Inf"} 4
    mesh_latency_seconds_sum{lane="urgent"} 6.101
    mesh_latency_seconds_count{lane="urgent"} 4
    # HELP mesh_members Members.
    # TYPE mesh_members gauge
    mesh_members 2.5

    """#
  #expect(Exposition.text(MetricFamily.merged([families])) == expected)
}

@Test func `OpenMetrics names a counter's family without _total and ends with EOF`() {
  let text = Exposition.text(MetricFamily.merged([families]), format: .openMetrics)
  #expect(text.hasPrefix("# HELP mesh_calls Calls made."))
  #expect(text.contains("# TYPE mesh_calls counter\nmesh_calls_total{peer=\"a\"} 1\n"))
  #expect(text.hasSuffix("mesh_members 2.5\n# EOF\n"))
}

@Test(arguments: [
  ("", ExpositionFormat.prometheus), ("*/*", .prometheus), ("text/plain", .prometheus),
  ("application/openmetrics-text", .openMetrics),
  ("text/plain;q=0.5, application/openmetrics-text; version=1.0.0;q=0.75", .openMetrics),
  ("application/openmetrics-text;version=1.0.0;q=0.5,text/plain;version=0.0.4;q=0.8", .prometheus),
  ("application/openmetrics-text;q=0", .prometheus), ("APPLICATION/OPENMETRICS-TEXT", .openMetrics), ("text/html", .prometheus),
  ("application/openmetrics-text;q=abc", .openMetrics), (",;,;q=", .prometheus),
  // Prometheus 2.42 with native histograms.
  (
    "application/vnd.google.protobuf;proto=io.prometheus.client.MetricFamily;encoding=delimited,"
      + "application/openmetrics-text;version=1.0.0;q=0.8,text/plain;version=0.0.4;q=0.5,*/*;q=0.1", .protobuf
  ),
  ("application/vnd.google.protobuf;proto=other;encoding=delimited,text/plain;q=0.5", .prometheus),
])
func `the format follows the Accept header`(accept: String, expected: ExpositionFormat) {
  #expect(ExpositionFormat(accept: Array(accept.utf8)) == expected)
}

@Test func `only OpenMetrics shows the last trace of a bucket`() {
  var family = families[2]
  family.series[0].exemplars = [
    Exemplar(bucket: 1, traceID: "0af7651916cd43dd8448eb211c80319c", value: 0.75, unixMilliseconds: 1_700_000_000_025)
  ]
  let line = #"mesh_latency_seconds_bucket{lane="urgent",le="1"} 3"#
  #expect(Exposition.text([family]).contains(line + "\n"))
  #expect(
    Exposition.text([family], format: .openMetrics)
      .contains(line + #" # {trace_id="0af7651916cd43dd8448eb211c80319c"} 0.75 1700000000.025"# + "\n"))
}

@Test func `the same series of several workers are added up`() {
  let merged = MetricFamily.merged([families, families])
  let text = Exposition.text(merged)
  #expect(text.contains("mesh_calls_total{peer=\"a\"} 2\n"))
  #expect(text.contains("mesh_latency_seconds_bucket{lane=\"urgent\",le=\"+Inf\"} 8\n"))
  #expect(text.contains("mesh_members 5\n"))
}

@Test func `an overlong label value is cut to valid text`() {
  let long = String(repeating: "é", count: TelemetryLimits.labelValueBytesMax)
  let family = MetricFamily(
    name: "m", help: "h", kind: .gauge, labelNames: ["l"], series: [MetricSeries(labelValues: [long], value: .number(1))])
  let text = Exposition.text([family])
  #expect(text.utf8.count < TelemetryLimits.labelValueBytesMax + 100)
}
