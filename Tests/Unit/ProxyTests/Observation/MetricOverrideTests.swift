import HTTPCodec
import Primitives
import Proxy
import SnapshotModel
import Telemetry
import Testing

/// Metrics of one workload, as a Telemetry object wants them (istio-api 15.2).
@Suite("Metric overrides", .serialized) struct MetricOverrideTests {
  /// Requests to two hosts of a workload with these overrides.
  private static func ask(_ overrides: MetricOverrides?) async throws -> ProxyStatistics {
    let origin = Origin.text("here")
    var client = TestMesh.local("client", workload: 0)
    client.telemetry = WorkloadTelemetry()
    client.telemetry?.client.metrics = overrides
    let mesh = TestMesh(endpoints: [TestMesh.endpoint(origin.port)], locals: [client])
    let (answers, statistics) = try await mesh.run { port in
      ["GET /a", "POST /b", "GET /c"].map { line in
        TestClient(port: port).request("\(line) HTTP/1.1\r\nHost: reviews\r\nContent-Length: 0\r\n\r\n")?.status
      }
    }
    #expect(answers == [200, 200, 200])
    return statistics
  }

  private static func series(_ name: String, _ statistics: ProxyStatistics) -> [MetricSeries] {
    statistics.metrics.first { $0.name == name }?.series ?? []
  }

  @Test func `a label by the request splits its metric, and one without a request does not`() async throws {
    var overrides = MetricOverrides()
    overrides.labels[.requestCount] = [
      "request_method": .value(try AttributeExpression("request.method")), "team": .value(try AttributeExpression("'shop'")),
      "response_flags": .removed,
    ]
    overrides.disabled = [.responseSize]
    let statistics = try await Self.ask(overrides)
    let counts = Self.series("istio_requests_total", statistics)
    #expect(counts.map { $0.labelValues.suffix(2) } == [["GET", "shop"], ["POST", "shop"]])
    #expect(counts.map(\.value) == [.number(2), .number(1)])
    #expect(counts.allSatisfy { $0.labelNames?.contains("response_flags") == false })
    #expect(Self.series("istio_request_bytes", statistics).count == 1)
    #expect(Self.series("istio_response_bytes", statistics).isEmpty)
  }

  @Test func `without overrides there are Istio's standard metrics`() async throws {
    let statistics = try await Self.ask(nil)
    #expect(Self.series("istio_requests_total", statistics).map(\.value) == [.number(3)])
    #expect(Self.series("istio_response_bytes", statistics).count == 1)
  }
}
