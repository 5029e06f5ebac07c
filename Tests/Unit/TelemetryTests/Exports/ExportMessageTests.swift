import Primitives
import Testing

@testable import Telemetry

/// Messages to receivers, byte by byte as protobuf's own library writes them from the classes that it generates of OpenTelemetry's
/// and Envoy's definitions (opentelemetry-proto 1.46 and xds-protos 1.86 of PyPI).
@Suite struct ExportMessageTests {
  private static let context = TraceContext(
    traceIDHigh: 0x4bf9_2f35_77b3_4da6, traceIDLow: 0xa3ce_929d_0e0e_4736, spanID: 0x00f0_67aa_0ba9_02b7,
    parentSpanID: 0x0102_0304_0506_0708, isSampled: true)
  private static let began: UInt64 = 1_700_000_000_000_000_000
  private static let resource = [(name: "service.name", value: "reviews.default")]

  private static func writeSpans(_ writer: inout SpanWriter) {
    let origin = Array(#"{"serviceName":"reviews.default"}"#.utf8)
    writer.begin(
      context, .client, .init(began: began, ended: began + 5_000_000), origin: origin,
      name: Array("ratings.default.svc.cluster.local:9080/*".utf8))
    writer.add(SpanWriter.Tags([("component", "proxy")], writer.form))
    writer.tag("http.status_code", 503)
    writer.tag("user_agent") { $0 += [0x61, 0xFF, 0x62] }
    writer.end(hasFailed: true)
    let root = TraceContext(
      traceIDHigh: context.traceIDHigh, traceIDLow: context.traceIDLow, spanID: 0x0102_0304_0506_0708, isSampled: true)
    writer.begin(root, .server, .init(began: 1, ended: 2), origin: origin, name: Array(repeating: 0x78, count: 200))
    writer.end(hasFailed: false)
  }

  @Test func `spans are OpenTelemetry's`() {
    var writer = SpanWriter(.otlp)
    Self.writeSpans(&writer)
    #expect(writer.count == 2)
    #expect(Base64.encode(OTLPMessage.request(writer.bytes, of: Self.resource)) == Self.spans)
  }

  @Test(arguments: [SpanWriter.Form.otlp, .zipkin])
  func `a tag written in one go equals the tag written step by step`(form: SpanWriter.Form) {
    var random = SeededGenerator(seed: 7)
    for length in 0..<300 {
      var value = [UInt8](repeating: 0x61, count: length / 2)
      if length % 2 == 1, !value.isEmpty { value[random.index(below: value.count)] = 0xFF }
      var (direct, stepwise) = (SpanWriter(form), SpanWriter(form))
      direct.tag("user_agent", value.span)
      stepwise.tag("user_agent") { $0 += value }
      #expect(direct.bytes == stepwise.bytes)
    }
  }

  @Test func `spans are Zipkin's`() throws {
    var writer = SpanWriter(.zipkin)
    Self.writeSpans(&writer)
    let (bytes, count) = writer.take()
    #expect(count == 2 && writer.count == 0 && writer.byteCount == 0)
    let text = String(decoding: [0x5B] + bytes.dropLast() + [0x5D], as: UTF8.self)
    let first =
      #"[{"traceId":"4bf92f3577b34da6a3ce929d0e0e4736","id":"00f067aa0ba902b7","parentId":"0102030405060708","kind":"CLIENT","#
      + #""name":"ratings.default.svc.cluster.local:9080/*","timestamp":1700000000000000,"duration":5000,"#
      + #""localEndpoint":{"serviceName":"reviews.default"},"#
      + #""tags":{"component":"proxy","http.status_code":"503","user_agent":"a\#u{FFFD}b","error":"true"}},"#
    #expect(text.hasPrefix(first), "\(text)")
    #expect(text.hasSuffix(#""duration":1,"localEndpoint":{"serviceName":"reviews.default"},"tags":{}}]"#))
    _ = try JSONValue(parsing: Array(text.utf8), limits: JSONValue.Limits(bytes: 10_000, depth: 5, values: 100))
  }

  @Test func `metrics are OpenTelemetry's`() {
    let families = [
      MetricFamily(
        name: "istio_requests_total", help: "Requests.", kind: .counter, labelNames: ["reporter"],
        series: [MetricSeries(labelValues: ["source"], value: .number(42))]),
      MetricFamily(
        name: "mesh_members", help: "Members.", kind: .gauge, labelNames: [],
        series: [MetricSeries(labelValues: [], value: .number(0.5))]),
      MetricFamily(name: "empty", help: "", kind: .gauge, labelNames: []),
      MetricFamily(
        name: "istio_request_duration_milliseconds", help: "Time.", kind: .histogram, labelNames: ["reporter"],
        scale: HistogramScale(shownBounds: [0.5, 5], unitsPerShown: 1000),
        series: [MetricSeries(labelValues: ["source"], value: .histogram(counts: [1, 2, 3], sum: 12_500))]),
    ]
    let requests = OTLPMetrics.requests(families, resource: [("service.name", "n1")], started: 1, now: 2)
    #expect(requests.map { Base64.encode($0.bytes) } == [Self.metrics])
  }

  @Test func `many series are split into requests of about 1 MiB`() {
    let series = (0..<2_500).map {
      MetricSeries(labelValues: [String(repeating: "x", count: 1_000)], value: .number(Double($0)))
    }
    func requests(_ series: ArraySlice<MetricSeries>) -> [ExportQueue.Batch] {
      let family = MetricFamily(name: "calls", help: "", kind: .counter, labelNames: ["path"], series: Array(series))
      return OTLPMetrics.requests([family], resource: [], started: 1, now: 2)
    }
    let all = requests(series[...])
    #expect(all.count == 3 && all.allSatisfy { $0.bytes.count < TelemetryLimits.metricsRequestBytes + 2_000 })
    var rest = series[...]
    for request in all {
      #expect(requests(rest.prefix(request.count)) == [request])
      rest = rest.dropFirst(request.count)
    }
    #expect(rest.isEmpty)
  }

  // MARK: Log records

  private struct Texts: AccessLogTexts {
    var values: [AccessLogText: String]
    func append(_ field: AccessLogText, to out: inout [UInt8]) { out += (values[field] ?? "").utf8 }
  }

  private static func field(_ message: CommandOperator.Message, _ name: String) -> AccessLogText {
    .command(.field(message, Array(name.utf8), else: nil, hasQuery: true))
  }

  @Test func `log records are OpenTelemetry's, with the trace that they belong to`() throws {
    let record = AccessLogRecord(startMilliseconds: Self.began / 1_000_000, loggedProtocol: .http11, responseCode: 200)
    let texts = Texts(values: [
      .method: "GET", .originalPath: "/reviews/0",
      Self.field(.request, "traceparent"): "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01",
    ])
    let labels = try AccessLogFormat(labels: [
      .init(key: "status", value: .text("%RESPONSE_CODE%")), .init(key: "method", value: .text("%REQ(:METHOD)%")),
    ])
    var writer = LogRecordWriter(
      try AccessLogFormat(text: "%REQ(:METHOD)% %REQ(X-ENVOY-ORIGINAL-PATH?:PATH)% %RESPONSE_CODE%\n"), labels: labels)
    var items: [UInt8] = []
    writer.append(record, texts, now: Self.began + 1_000_000_000, to: &items)
    #expect(Base64.encode(OTLPMessage.request(items, of: Self.resource)) == Self.logs)
  }

  @Test func `entries of requests are those of Envoy's access-log service`() {
    let record = AccessLogRecord(
      startMilliseconds: 1_700_000_000_005, loggedProtocol: .http2, responseCode: 503,
      flags: [.upstreamConnectionFailure, .unauthorizedExternalService, .upstreamRetryLimitExceeded], bytesReceived: 3,
      bytesSent: 9, durationMilliseconds: 7)
    let texts = Texts(values: [
      .downstreamRemoteAddress: "127.0.0.1:40000", .downstreamLocalAddress: "[::1]:15001", .upstreamHost: "10.0.0.1:9080",
      .upstreamCluster: "outbound|9080||ratings", .routeName: "default", .requestedServerName: "reviews", .method: "GET",
      .authority: "ratings:9080", .userAgent: "curl", .requestID: "id", .responseCodeDetails: "via_upstream",
      .command(.tls(.client, .version)): "TLSv1.3",
      .command(.certificate(.client, .peer, .uris)): "spiffe://cluster.local/ns/default/sa/x",
      .command(.duration(.requestBegan, .requestEnded, .nanoseconds)): "1500",
      .command(.duration(.requestBegan, .responseBegan, .nanoseconds)): "2000000000", .command(.attempts): "2",
      .command(.path(.current, hasQuery: true)): "/ratings/0?a=b", .command(.headBytes(.request)): "120",
      .command(.headerBytes(.clientSent)): "50", Self.field(.request, ":scheme"): "http",
      Self.field(.request, "x-user"): "jason", Self.field(.response, "x-a"): "1",
    ])
    var entries: [UInt8] = []
    AccessLogEntry.append(
      record, texts, .init(request: ["x-user", "x-none"], response: ["x-a"], trailers: ["x-b"]), to: &entries)
    let message = AccessLogEntry.message(
      entries, isTCP: false, source: (node: "sidecar~n1", cluster: "reviews.default", log: "http_envoy_accesslog"))
    #expect(Base64.encode(message) == Self.http)
  }

  @Test func `entries of connections are those of Envoy's access-log service`() {
    let record = AccessLogRecord(startMilliseconds: 1000, loggedProtocol: .tcp, responseCode: 0, bytesReceived: 5, bytesSent: 6)
    var entries: [UInt8] = []
    AccessLogEntry.append(
      record, Texts(values: [.downstreamRemoteAddress: "/run/a.sock"]), .init(request: [], response: [], trailers: []),
      to: &entries)
    #expect(Base64.encode(AccessLogEntry.message(entries, isTCP: true, source: nil)) == Self.tcp)
  }

  // MARK: Bytes

  private static let spans = """
    CvcDCiMKIQoMc2VydmljZS5uYW1lEhEKD3Jldmlld3MuZGVmYXVsdBLPAwoLCgltZXNoLW5vZGUSwQEKEEv5LzV3s02mo86SnQ4O\
    RzYSCADwZ6oLqQK3IggBAgMEBQYHCCoocmF0aW5ncy5kZWZhdWx0LnN2Yy5jbHVzdGVyLmxvY2FsOjkwODAvKjADOQAAKjb+nJcX\
    QUBLdjb+nJcXShQKCWNvbXBvbmVudBIHCgVwcm94eUoZChBodHRwLnN0YXR1c19jb2RlEgUKAzUwM0oVCgp1c2VyX2FnZW50EgcK\
    BWHvv71iSg8KBWVycm9yEgYKBHRydWV6AhgCEvsBChBL+S81d7NNpqPOkp0ODkc2EggBAgMEBQYHCCrIAXh4eHh4eHh4eHh4eHh4\
    eHh4eHh4eHh4eHh4eHh4eHh4eHh4eHh4eHh4eHh4eHh4eHh4eHh4eHh4eHh4eHh4eHh4eHh4eHh4eHh4eHh4eHh4eHh4eHh4eHh4\
    eHh4eHh4eHh4eHh4eHh4eHh4eHh4eHh4eHh4eHh4eHh4eHh4eHh4eHh4eHh4eHh4eHh4eHh4eHh4eHh4eHh4eHh4eHh4eHh4eHh4\
    eHh4eHh4eHh4eHh4eHh4eHh4eHh4eHh4eHh4eHh4eHh4eHh4MAI5AQAAAAAAAABBAgAAAAAAAAA=
    """

  private static let metrics = """
    Cs8CChYKFAoMc2VydmljZS5uYW1lEgQKAm4xErQCCgsKCW1lc2gtbm9kZRJaChRpc3Rpb19yZXF1ZXN0c190b3RhbBIJUmVxdWVz\
    dHMuOjcKMREBAAAAAAAAABkCAAAAAAAAACEAAAAAAABFQDoUCghyZXBvcnRlchIICgZzb3VyY2UQAhgBEi4KDG1lc2hfbWVtYmVy\
    cxIITWVtYmVycy4qFAoSGQIAAAAAAAAAIQAAAAAAAOA/EpgBCiNpc3Rpb19yZXF1ZXN0X2R1cmF0aW9uX21pbGxpc2Vjb25kcxIF\
    VGltZS5KagpmEQEAAAAAAAAAGQIAAAAAAAAAIQYAAAAAAAAAKQAAAAAAAClAMhgBAAAAAAAAAAIAAAAAAAAAAwAAAAAAAAA6EAAA\
    AAAAAOA/AAAAAAAAFEBKFAoIcmVwb3J0ZXISCAoGc291cmNlEAI=
    """

  private static let logs = """
    CpwBCiMKIQoMc2VydmljZS5uYW1lEhEKD3Jldmlld3MuZGVmYXVsdBJ1CgsKCW1lc2gtbm9kZRJmCQAAKjb+nJcXKhQKEkdFVCAv\
    cmV2aWV3cy8wIDIwMDIPCgZzdGF0dXMSBQoDMjAwMg8KBm1ldGhvZBIFCgNHRVRKEEv5LzV3s02mo86SnQ4ORzZSCADwZ6oLqQK3\
    WQDKxHH+nJcX
    """

  private static let http = """
    CjUKHQoKc2lkZWNhcn5uMRIPcmV2aWV3cy5kZWZhdWx0EhRodHRwX2Vudm95X2FjY2Vzc2xvZxKtAgqqAgq7ARIRCg8SCTEyNy4w\
    LjAuMRjAuAIaCgoIEgM6OjEYmXUiNwgEGgdyZXZpZXdzKioKKAomc3BpZmZlOi8vY2x1c3Rlci5sb2NhbC9ucy9kZWZhdWx0L3Nh\
    L3gqCwiA4s+qBhDAlrECMgMQ3AtKAggCag8KDRIIMTAuMC4wLjEY+EZ6Fm91dGJvdW5kfDkwODB8fHJhdGluZ3OCAQkwAWoCCAGA\
    AQGaAQdkZWZhdWx0ugEFEMCfqwPAAQKIAgYQAxpFCAESBGh0dHAaDHJhdGluZ3M6OTA4MCoOL3JhdGluZ3MvMD9hPWIyBGN1cmxK\
    AmlkWHhgA2oPCgZ4LXVzZXISBWphc29uIiEKAwj3AxAyGAkiCAoDeC1hEgExMgx2aWFfdXBzdHJlYW0=
    """

  private static let tcp = """
    GiUKIwobEg8SDQoLL3J1bi9hLnNvY2sqAggBugEAiAIDEgQIBRAG
    """
}
