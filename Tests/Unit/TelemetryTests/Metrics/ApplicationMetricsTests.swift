import Testing

@testable import Telemetry

// Prometheus' text format 0.0.4 as client libraries write it.

private let identity = [ApplicationFamily.Label("app", "reviews"), ApplicationFamily.Label("pod", "reviews-v1")]

private func families(_ text: String) throws(ApplicationMetricsError) -> [ApplicationFamily] {
  try ApplicationMetrics.families(in: Array(text.utf8), identity: identity)
}

@Test func `an application's metrics keep their text and say whose they are`() throws {
  let text = #"""
    # HELP http_seconds Time\nof "requests".
    # TYPE http_seconds histogram
    http_seconds_bucket{path="/a\"b\\",le="0.5"} 2 1700000000000
    http_seconds_bucket{path="/a\"b\\",le="+Inf",} 3
    http_seconds_sum{path="/a\"b\\"} 1.5e0
    http_seconds_count{path="/a\"b\\"} 3
    # a remark
    # TYPE jobs_total counter
    jobs_total{ app = "own" } 7

    up NaN
    """#
  let read = try families(text)
  #expect(read.map(\.name) == ["http_seconds", "jobs_total", "up"])
  let page = String(decoding: Exposition.page([], applications: read), as: UTF8.self)
  #expect(
    page == #"""
      # HELP http_seconds Time\nof "requests".
      # TYPE http_seconds histogram
      http_seconds_bucket{path="/a\"b\\",le="0.5",app="reviews",pod="reviews-v1"} 2 1700000000000
      http_seconds_bucket{path="/a\"b\\",le="+Inf",app="reviews",pod="reviews-v1"} 3
      http_seconds_sum{path="/a\"b\\",app="reviews",pod="reviews-v1"} 1.5
      http_seconds_count{path="/a\"b\\",app="reviews",pod="reviews-v1"} 3
      # TYPE jobs_total counter
      jobs_total{exported_app="own",app="reviews",pod="reviews-v1"} 7
      # TYPE up untyped
      up{app="reviews",pod="reviews-v1"} NaN

      """#)
}

@Test func `a name of several applications, or of the node, is one metric`() throws {
  let a = try families("# TYPE jobs counter\njobs 1\n")
  let b = try ApplicationMetrics.families(in: Array("jobs 2\nmesh_members 5\n".utf8), identity: [])
  let own = MetricFamily(
    name: "mesh_members", help: "Members.", kind: .gauge, labelNames: [],
    series: [MetricSeries(labelValues: [], value: .number(3))])
  let page = Exposition.page([own], applications: ApplicationFamily.merged([a, b]), format: .openMetrics)
  #expect(
    String(decoding: page, as: UTF8.self) == """
      # HELP mesh_members Members.
      # TYPE mesh_members gauge
      mesh_members 3
      mesh_members 5
      # TYPE jobs unknown
      jobs{app="reviews",pod="reviews-v1"} 1
      jobs 2
      # EOF

      """)
}

@Test(arguments: [
  ("<html>", "no metric's name"), ("ok\nup", "line 1: no value after ok"), ("up{a=1} 2", "not in quotes"),
  ("up{a=\"1} 2", "not in quotes"), ("up{a=\"1\" b=\"2\"} 2", "no ',' or '}'"), ("up{a} 1", "no '='"),
  ("up 1 soon", "no timestamp"),
  ("1up 1", "no metric's name"),
])
func `what is no metric is refused with its line`(text: String, reason: String) {
  #expect { try families(text) } throws: { "\($0)".contains(reason) }
}

@Test(arguments: [
  #"a{x="1",x="2"} 1"#, #"a{x:y="1"} 1"#, #"a{__name__="b"} 1"#, "a 1 -5", "a{", "<html>", #"good{y="2",z="",x="1"} 9"#,
  "# TYPE good counter", "mesh_application_metrics_up 0",
])
func `a faulty line is dropped, and the others stay`(line: String) throws {
  let good = "# TYPE good gauge\ngood{x=\"1\",y=\"2\"} 1\n"
  #expect(try families(good + line + "\nlast 2") == families(good + "last 2"))
}

@Test func `a label is exported until its name is free`() throws {
  let sample = try families(#"jobs{app="a",exported_app="b"} 1"#).first?.samples.first
  #expect(sample?.labels.map(\.name) == ["exported_exported_app", "exported_app", "app", "pod"])
}

@Test func `odd names and texts give a page that OpenMetrics allows`() throws {
  let text = Array("# HELP _total a\0\n# TYPE _total counter\n_total{x=\"".utf8) + [0xFF] + Array("\"} 1".utf8)
  let page = Exposition.page([], applications: try ApplicationMetrics.families(in: text, identity: []), format: .openMetrics)
  #expect(page == Array("# HELP _total a\\\\0\n# TYPE _total unknown\n_total{x=\"\u{FFFD}\"} 1\n# EOF\n".utf8))
}

@Test func `blank lines, carriage returns and a missing last line feed are read`() throws {
  #expect(try families("\r\n# TYPE a gauge\r\na 1\r\n\r\n  b 2").map(\.samples.count) == [1, 1])
  #expect(try families("") == [])
}
